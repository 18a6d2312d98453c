package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestSeeds(t *testing.T) {
	for text, want := range map[string]string{
		`cluster: {seeds: [a, "b:9000", "[2001:db8::1]:8447"], secret_file: s, groups: 32}`: "<nil>",

		`cluster: {seeds: [a, b], secret_file: s}`:                         "cluster.seeds: must name at least 3 nodes",
		`cluster: {seeds: [a, b, c, d, e, f, g, h], secret_file: s}`:       "<nil>",
		`cluster: {seeds: [a, b, "A:8447"], secret_file: s}`:               "cluster.seeds[2]: a:8447 is listed twice",
		`cluster: {seeds: [a, b, "https://c"], secret_file: s}`:            "cluster.seeds[2]: ",
		`cluster: {seeds: [a, b, 0.0.0.0], secret_file: s}`:                "cluster.seeds[2]: ",
		`cluster: {seeds: [a, b, c]}`:                                      "cluster.secret_file: must be set",
		`cluster: {secret_file: s}`:                                        "cluster.seeds: must be set",
		`cluster: {seeds: [a, b, c], secret_file: s, groups: 33}`:          "cluster.groups: 33 is not between 1 and 32",
		`{cluster: {seeds: [a, b, c], secret_file: s}, roles: [identity]}`: "every node of a cluster runs all roles",

		`cluster: {broker_secret_file: b}`:                                "<nil>",
		`{roles: [broker], cluster: {seeds: [a], broker_secret_file: b}}`: "<nil>",
		`{roles: [broker], cluster: {seeds: [a]}}`:                        "cluster.broker_secret_file: must be set",
		`{roles: [broker], cluster: {broker_secret_file: b}}`:             "cluster.seeds: must name at least one",
		`{roles: [broker], cluster: {seeds: [a], secret_file: s}}`:        "a broker must not have it",
		`{roles: [broker], store: {driver: postgres, dsn_file: d}}`:       "a broker must not have access to the database",
	} {
		c, err := load(t, text)
		if err == nil {
			err = c.Validate()
		}
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: error %v, want %q", text, err, want)
		}
	}
}
