// Package arch holds the tests that keep the tree as docs/ARCHITECTURE.md says:
// which area may import which, how large a file or function may become,
// how statements are written, which package owns which SQL table,
// which modules we depend on, and that nothing listens without TLS.
package arch
