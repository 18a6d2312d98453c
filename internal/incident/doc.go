// Package incident guides the response to a stolen credential, an outage or an exploit: contain
// it, keep people informed, and write a signed report. It also manages the operator's notices.
//
// Every entry commits together with its audit record and its notifications, and every step
// of containment together with the change that it makes. Steps run with the rights of
// whoever asks for them. An incident belongs to an organisation, or with org "" to the operator.
//
// The packages below it find out what a credential could do (exposure), and record what
// it did (accesslog).
package incident
