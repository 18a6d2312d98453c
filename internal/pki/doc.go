// Package pki holds the certificate authority, and the server's own certificates.
package pki
