// Package repo has only tests. They check the whole repository: the direction of imports, the
// purity of the core, the limits of CONTRIBUTING.md, build tags and the links in the docs.
package repo
