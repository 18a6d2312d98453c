// Package device holds the runtime data of devices and the requests to them:
// presence, latest events, state, management requests and jobs for many devices at once.
//
// The registry of devices and their authentication belong to iam.
package device
