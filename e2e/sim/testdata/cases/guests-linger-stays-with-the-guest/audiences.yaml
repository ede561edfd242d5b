# A guest signs in while in one audience of guests, and lingering in another. The user takes neither, and the device is a guest again afterwards.
- audience: lingering
  when: {all: [{user: anonymous}, {event: Added, within: 30s}]}
  linger: 100s
- audience: current
  when: {all: [{user: anonymous}, {event: Added, within: 5m}]}
  linger: 100s
- audience: known
  when: {all: [{user: known}, {event: Added, within: 5m}]}
