package config

import "net/url"

// Traces configures where it is told how long requests and connects took, in the format
// of OpenTelemetry.
type Traces struct {
	// Endpoint takes OTLP over HTTPS, as https://collector.example.com:4318/v1/traces.
	// Empty: nothing is told.
	Endpoint string `yaml:"endpoint"`
	// Ratio is how many of them are told, from 0 to 1. A request that is part of a trace
	// already is told if that is.
	Ratio float64 `yaml:"ratio"`
	// HeadersFile is a file that only its owner can read, with header fields for the
	// endpoint, one a line, as "Authorization: Bearer TOKEN".
	HeadersFile string `yaml:"headers_file"`
	CA          string `yaml:"ca"` // PEM file with the authorities of the endpoint, instead of the system's
}

// validate reports every mistake in t to fail.
func (t Traces) validate(fail func(format string, args ...any)) {
	if u, err := url.Parse(t.Endpoint); t.Endpoint != "" && (err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || len(u.Path) < 2) {
		fail("traces.endpoint: %q is not a URL such as https://collector.example.com:4318/v1/traces", t.Endpoint)
	}
	if !(t.Ratio >= 0 && t.Ratio <= 1) {
		fail("traces.ratio: %v is not between 0 and 1", t.Ratio)
	}
	if t.Endpoint == "" && (t.HeadersFile != "" || t.CA != "") {
		fail("traces.endpoint: must be set when traces.headers_file or traces.ca is")
	}
}
