// Package iam holds identity and access: organisations, people, devices and applications,
// their credentials, and what each may do.
package iam
