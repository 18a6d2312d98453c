package main

import (
	"slices"
	"strings"
)

// coreRace has the packages whose goroutines share the most state. The core runs their quick tests with the race detector.
var coreRace = selection{
	"internal/base", "internal/broker", "internal/cluster", "internal/mqtt",
	"internal/storage/engine", "internal/web/api", "internal/web/console",
}

// coreTests are the tests of the program that guard the promises in every run of the gate.
var coreTests = selection{
	// TLS 1.2 or newer.
	"test/e2e/operations TestEveryPortIsTLS",
	"test/e2e/security TestWeakTLSIsRefused",

	// An acknowledged message is never lost, on one server or in a cluster.
	"test/robustness/crash",
	"test/robustness/cluster TestCrashes",
	"test/robustness/cluster TestPartitions",
	"test/robustness/cluster TestFailuresStayLocal",
	"test/e2e/backup TestBackupAndRestore",

	// A client's identity decides what it may do.
	"test/e2e/access TestCustomersStayApart",
	"test/e2e/security TestTopicsDoNotCrossOrganisations",
	"test/e2e/security TestAPIKeyOpensOnlyItsOrganisation",
	"test/e2e/security TestCertificateIsItsDeviceOnly",
	"test/e2e/security TestClientIDHijackAcrossIdentities",
	"test/e2e/security TestPlainUsersAreApart",
	"test/e2e/devices TestTopicRulesStopAtDevicesWithCredentials",
	"test/robustness/cluster TestLimitedGatewayOnEveryNode",

	// A client whose credentials are revoked is disconnected.
	"test/e2e/security TestRevocationEndsEverything",
	"test/e2e/security TestRevokedAuthorityEndsEverything",
	"test/robustness/cluster TestDisabledSubscriberAfterFailover",
	"test/robustness/cluster TestReplicasCheckLogins",
	"test/e2e/backup TestRestoresFollowTheModel",

	// The server refuses to start or to restore if it cannot do so safely.
	"test/e2e/operations TestRefusedStarts",
	"test/e2e/backup TestBackupRefusals",
	"test/e2e/backup TestWrongDatabaseIsRefusedAndDeletesNothing",

	// No secret is stored in the clear. The tests of crashes also check that, and the audit log.
	"test/e2e/privacy TestPlantedValuesAreNotInTheDataFolder",

	// What was released keeps working: old formats, conformance, and the program on PostgreSQL.
	"test/compat",
	"test/e2e/operations TestPostgreSQL",

	// A few pages in the browser.
	"test/e2e/browser TestFirstRun",
	"test/e2e/browser TestConsole",
	"test/e2e/browser TestPageOfAnotherSite",
}

// These tests build the last release. They share a slice, so that only one slice builds it.
var lastReleaseTests = selection{
	"test/robustness/cluster TestRollingUpgrade",
	"test/e2e/operations TestUpgradeOfSeparateRoles",
	"test/e2e/operations TestUpgradeKeepsTopicRights",
}

// These tests fill a slice each.
var (
	permissionsTest = selection{"test/e2e/access TestPermissionsCoverTheirData"}
	everyPageTest   = selection{"test/e2e/browser TestEveryPage"}
)

var quickPart = &part{name: "quick", about: "make test", budget: 14, shares: []share{{step: quickStep}}}

// lintPart uses only the CPU time that the tests leave idle. go vet comes last, so that it can reuse the tests' build with PKCS#11.
var lintPart = &part{
	name: "lint", about: "the format, golangci-lint and go vet; the budget is for empty caches", budget: 21, background: true,
	commands: []command{
		"scripts/check-format",
		"GOGC=300 nice -n 19 scripts/golangci-lint run ./...",
		"cd deploy/packager && GOGC=300 nice -n 19 ../../scripts/golangci-lint run ./...",
		command("CGO_ENABLED=1 " + plainMalloc + " GOGC=300 nice -n 19 " + goProgram() + " vet " + quoted(raceFlags) + " ./..."),
	},
}

// coreParts run for every change.
var coreParts = []*part{
	{
		name: "race-core", about: "the broker, the engine, the cluster, the API and the console, on SQLite", budget: 16,
		shares: []share{{step: coreRaceStep}},
	},
	{
		name: "program-core", about: "conformance, old formats, crashes, tenants' borders and a few pages", budget: 7,
		shares: []share{{programStep, coreTests.has}},
	},
	{
		name: "timed-core", about: "revocation, and faults in a cluster", budget: 2,
		shares: []share{{timedStep, coreTests.has}},
	},
}

// sliceParts are all the rest; each run of the gate takes one. A test belongs to the first part that takes it,
// and the last part of each step takes all that is left. With its compiling, a slice should
// cost about ten minutes of CPU time at most, or the gate misses its 55 minutes.
var sliceParts = []*part{
	{
		name: "program-simulator-1", about: "seeds 1 to 5 of the cluster simulator, which it builds", budget: 11,
		shares: []share{{step: simulatorStep(1)}},
	},
	{
		name: "program-simulator-2", about: "seeds 6 to 10 of the cluster simulator, which it builds", budget: 11,
		shares: []share{{step: simulatorStep(6)}},
	},
	{
		name: "timed-upgrade-last", about: "rolling upgrades from the last release, which it builds", budget: 8,
		shares: []share{{timedStep, lastReleaseTests.has}, {programStep, lastReleaseTests.has}},
	},
	{
		name: "race-api", about: "the API", budget: 4,
		shares: []share{{raceStep, in("internal/web/api")}},
	},
	{
		name: "race-console", about: "the console", budget: 5,
		shares: []share{{raceStep, in("internal/web/console")}},
	},
	{
		name: "race-server", about: "the command line, the process and the operator's services", budget: 4,
		shares: []share{{raceStep, in("internal/cli", "internal/server", "internal/web", "internal/services", "internal/operations")}},
	},
	{
		name: "race-iam", about: "identity and access", budget: 7,
		shares: []share{{raceStep, in("internal/iam", "internal/pki", "internal/incident")}},
	},
	{
		name: "race-telemetry", about: "history, alarms and dashboards", budget: 9,
		shares: []share{{raceStep, in("internal/telemetry")}},
	},
	{
		name: "race-devices", about: "devices, the edge and updates", budget: 5,
		shares: []share{{raceStep, in("internal/device", "internal/edge", "internal/ota")}},
	},
	{
		name: "race-rest", about: "all other packages", budget: 8,
		shares: []share{{step: raceStep}},
	},
	{
		name: "program-permissions", about: "the search for leaks, with every role on every page and route", budget: 8,
		shares: []share{{programStep, permissionsTest.has}},
	},
	{
		name: "program-access", about: "the search for leaks on plain topics, and customers' borders", budget: 9,
		shares: []share{{programStep, in("test/e2e/access")}},
	},
	{
		name: "program-security", about: "attacks, and privacy", budget: 7,
		shares: []share{{programStep, in("test/e2e/security", "test/e2e/privacy")}},
	},
	{
		name: "program-pages", about: "every page of the console in a browser, at three widths", budget: 3,
		shares: []share{{programStep, everyPageTest.has}},
	},
	{
		name: "program-browser", about: "people's tasks in a browser", budget: 4,
		shares: []share{{programStep, in("test/e2e/browser")}},
	},
	{
		name: "program-clients", about: "other people's clients, the edge agent, updates and the manual", budget: 10,
		shares: []share{{programStep, in("test/e2e/clients", "test/e2e/edge", "test/e2e/ota", "test/e2e/manual")}},
	},
	{
		name: "program-operations", about: "running a server, backups, packages and failing disks", budget: 11,
		shares: []share{{programStep, in("test/e2e/operations", "test/e2e/backup", "test/e2e/packages", "test/robustness/disks")}},
	},
	{
		name: "program-rest", about: "all other tests of the program", budget: 10,
		shares: []share{{step: programStep}},
	},
	{
		name: "slow", about: "the packages' slow tests, and on PostgreSQL those that the race detector skips", budget: 7,
		shares: []share{{step: slowStep}, {step: unracedPostgresStep}},
	},
	{
		name: "timed-cluster-1", about: "about half of the cluster's tests", budget: 5,
		shares: []share{{timedStep, oneOf(2, "test/robustness/cluster")}},
	},
	{
		name: "timed-cluster-2", about: "the cluster's other tests", budget: 10,
		shares: []share{{timedStep, in("test/robustness/cluster")}},
	},
	{
		name: "timed-rest", about: "all other promised times, and the whole program with the race detector", budget: 8,
		shares:   []share{{step: timedStep}, {step: timedRaceStep}},
		commands: []command{command("scripts/test-race-program " + quoted(raceFlags))},
	},
}

// suite is make test-all.
var suite = divide(slices.Concat([]*part{quickPart, lintPart}, coreParts, sliceParts)...)

// target returns the make target that runs a part.
func target(part string) string {
	if part == quickPart.name {
		return "test"
	}
	if strings.HasPrefix(part, "soak") {
		return part
	}
	return "test-" + part
}
