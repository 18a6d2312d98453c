// Package web holds what people and programs reach over HTTPS: the REST API, the console and the manual.
//
// These packages decode a request, call a service and write the answer. The services check permissions and input,
// so that the API and the console cannot differ.
package web
