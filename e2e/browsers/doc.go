// Package browsers takes the demo's shop and the console through Firefox and WebKitGTK. Run it with
// `make other-browsers`, as root on Debian.
//
// Playwright drives only its own builds of these browsers, so the tests send WebDriver commands themselves.
// Everything runs in a network namespace that has only loopback, so a browser's own requests reach nobody.
package browsers
