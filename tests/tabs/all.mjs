// One process runs all files, so that no two tests compete for the processor.
import "./storage.mjs";
import "./cluster.mjs";
import "./class.mjs";
