// Package base holds small tools that know nothing of MQTT or of organisations, and the tests
// of the source tree itself (arch). A package belongs here only if it imports no other area.
package base
