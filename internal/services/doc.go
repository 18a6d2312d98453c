// Package services builds and runs the services that the API and the console share.
//
// To add one, give it a field in Set, build it in New and, if it works in the background, start it in Run.
// The handlers of both front ends then have it, in the program and in their tests.
package services
