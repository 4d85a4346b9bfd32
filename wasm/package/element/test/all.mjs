// The browser tests of the element, story.html and map.html, in one process so that they share a browser: `./test element`.

import "./playing.mjs";
import "./hosts.mjs";
import "./loading.mjs";
import "./sharing.mjs";
import "./frameworks.mjs";
import "./story.mjs";
import "./map.mjs";
