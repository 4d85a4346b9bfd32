// Browser tests of the element, the log viewer, the map and the loading placeholder: `./test element`.
// They run in one process so that they share a browser.

import "./playing.mjs";
import "./controls.mjs";
import "./hosts.mjs";
import "./loading.mjs";
import "./sharing.mjs";
import "./frameworks.mjs";
import "./analysis.mjs";
import "./map.mjs";
import "./still.mjs";
