// Package iam holds identity and access: organisations, people, devices and applications,
// their credentials, and what each may do.
//
// Each subject has a package with a Service, and package registry builds them all. This
// package is what they share: the actor, paging, row helpers, and the transaction that
// commits a change with its audit record and then announces it.
package iam
