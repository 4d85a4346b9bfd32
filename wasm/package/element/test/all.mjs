// The browser tests of the element, the story, the map and the still picture, in one process so that they share a browser: `./test element`.

import "./playing.mjs";
import "./hosts.mjs";
import "./loading.mjs";
import "./sharing.mjs";
import "./frameworks.mjs";
import "./story.mjs";
import "./map.mjs";
import "./still.mjs";
