// Package tools checks what scripts/setup-test installs. That script runs these tests last,
// so that a tool that cannot start shows in the first minutes, with its own error message.
package tools
