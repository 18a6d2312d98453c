// Package ota holds updates over the air: signed artifacts, their rollouts, and the HTTPS
// API from which devices fetch them.
package ota
