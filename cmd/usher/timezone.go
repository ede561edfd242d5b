package main

import _ "time/tzdata" // TZ works without zone files, as in the container image
