// Package device holds what is known about devices while they run, and what is asked of them:
// presence, latest events, state, management requests and jobs for many at once.
//
// Which devices exist, and how they prove who they are, belongs to iam.
package device
