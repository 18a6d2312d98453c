// Package iamtest is the fixture that the tests of the iam services share: a registry on a real
// store, with a clock that can be moved, a database that can fail, and helpers that create
// organisations, devices and credentials. The package's TestMain must call dbtest.Main.
//
// It imports every service, so a service's tests that use it must be in an external test
// package, such as devices_test. The tests in registry are about all services at once.
// Tests outside iam use registrytest.
package iamtest
