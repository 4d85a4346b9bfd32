// Runs all test files in one process, so that tests do not compete for CPU.
import "./storage.mjs";
import "./cluster.mjs";
import "./class.mjs";
import "./daemons.mjs";
import "./pbft.mjs";
