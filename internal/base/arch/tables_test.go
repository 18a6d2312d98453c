package arch

import (
	"go/ast"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// tablesByOwner gives each SQL table to one package below internal/. Other packages call the
// owner's functions, or build their queries from the SQL fragments that it exports.
// The packages of iam count as one, because they change each other's rows in one transaction.
// A new table needs no entry: it belongs to the first package that names it.
var tablesByOwner = map[string]string{
	"device/bulk":      `device_job device_job_failure`,
	"device/command":   `command_declaration device_command`,
	"device/desired":   `state_deleted_device state_document state_group_default state_org state_type_default`,
	"device/lastevent": `latest_config latest_event`,
	"device/mgmt": `action_bundle device_error_code device_location device_log managed_device management_request
		management_target`,
	"device/presence": `client_state usage_day`,
	"device/twin":     `thing thing_part thing_state twin_draft twin_model twin_part twin_position twin_state`,
	"edge/hub": `edge_device edge_fleet edge_fleet_device edge_fleet_revision edge_policy edge_skeleton edge_tunnel
		edge_variables edge_version`,
	"iam": `application bridge certificate_recovery client_authority client_authority_key client_certificate
		client_list client_status credential_use device device_certificate device_type enrolment
		enrolment_batch enrolment_batch_device history_setting installation invitation issuer kept_answer letter lockout
		mailed_code member monitor mqtt_client mqtt_user org org_server_certificate org_server_name
		password_ask person person_known person_passkey person_recovery person_session person_totp
		recovery_policy refused_connect resource_group resource_group_device resource_group_holder
		retired_org revoked_token rights_fact role service_account sign_in_app sign_in_code sign_in_provider
		sign_in_subject support_access team team_member withdrawn_token`,
	"incident":                   `incident incident_entry`,
	"incident/accesslog":         `activity_segment`,
	"integration/forwarding":     `outlet`,
	"integration/route":          `route`,
	"integration/route/delivery": `route_count route_failure`,
	"notify/alert":               `alert alert_choice alert_delivery alert_setting webhook webhook_attempt`,
	"ota/artifact": `artifact artifact_download artifact_retention artifact_root artifact_root_state artifact_signer
		artifact_token artifact_upload`,
	"ota/rollout":       `device_auto_confirm device_software rollout rollout_device`,
	"pki/ca":            `ca_answer ca_authority ca_certificate ca_crl ca_mark ca_org_authority ca_server ca_untold`,
	"pki/caremote":      `ca_forgotten ca_identity ca_invitation ca_link ca_peer`,
	"pki/servercert":    `acme_cache`,
	"server/backup":     `backup_setting restore_gap`,
	"server/usage":      `history`,
	"storage/audit":     `audit_event audit_hash audit_head audit_org audit_retention audit_search audit_signer`,
	"storage/keyring":   `data_key`,
	"telemetry/alarm":   `alarm alarm_checkpoint alarm_rule`,
	"telemetry/history": `channel_unit reading_import`,
}

// wholeDatabase are the folders that create, protect or copy all tables alike.
var wholeDatabase = []string{"internal/storage/store/migrations", "internal/storage/store/dump", "internal/storage/store/sqlite", "internal/server/personal",
	"internal/server/erasure"}

// foreignUses are the files that still name tables of other packages. Never add to it.
var foreignUses = map[string]string{
	// The certificate authority lies below iam, and may run in a process that has no iam.
	// There it keeps a bare row for each organisation, to which its own rows refer.
	"pki/ca/catest/org.go":         "org",
	"pki/ca/copy.go":               "org",
	"pki/ca/move.go":               "org",
	"pki/ca/rollover.go":           "org",
	"pki/caremote/organisation.go": "org retired_org",
}

var schemaChange = regexp.MustCompile(`(?im)^\s*(?:CREATE TABLE (?:IF NOT EXISTS )?(\w+)|DROP TABLE (?:IF EXISTS )?(\w+)|ALTER TABLE (\w+) RENAME TO (\w+))`)

// migratedTables returns the tables that exist after the last migration.
func migratedTables(t *testing.T) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(repository + "/internal/storage/store/migrations/*.sql")
	if err != nil {
		t.Fatal(err)
	}
	tables := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range schemaChange.FindAllStringSubmatch(string(text), -1) {
			created, dropped, renamed, newName := m[1], m[2], m[3], m[4]
			switch {
			case created != "":
				tables[created] = true
			case dropped != "":
				delete(tables, dropped)
			default:
				delete(tables, renamed)
				tables[newName] = true
			}
		}
	}
	return tables
}

// tableOwners returns the owner of each table.
func tableOwners(t *testing.T) map[string]string {
	t.Helper()
	owners := map[string]string{}
	for owner, tables := range tablesByOwner {
		for table := range strings.FieldsSeq(tables) {
			if other, ok := owners[table]; ok {
				t.Errorf("the table %s has two owners, %s and %s", table, owner, other)
			}
			owners[table] = owner
		}
	}
	return owners
}

func TestListedTablesAndOwnersExist(t *testing.T) {
	owners := tableOwners(t)
	tables := migratedTables(t)
	for table, owner := range owners {
		if !tables[table] {
			t.Errorf("%s owns the table %s, which no migration creates", owner, table)
		}
		if _, err := os.Stat("../../" + owner); err != nil {
			t.Errorf("the owner of the table %s: %v", table, err)
		}
	}
}

func TestOnlyOwnersNameTables(t *testing.T) {
	owners := tableOwners(t)
	tables := migratedTables(t)
	unused := map[[2]string]bool{} // exceptions, by file and table
	for file, names := range foreignUses {
		for table := range strings.FieldsSeq(names) {
			unused[[2]string{file, table}] = true
		}
	}
	excepted := maps.Clone(unused)
	for _, file := range sourceFiles(t) {
		if strings.HasSuffix(file.path, "_test.go") || below(file.path, wholeDatabase...) {
			continue
		}
		name := strings.TrimPrefix(file.path, "internal/")
		user := path.Dir(name)
		if below(user, "iam") {
			user = "iam"
		}
		for _, mention := range mentionedTables(file) {
			if tables[mention.table] && owners[mention.table] == "" {
				owners[mention.table] = user
			}
			owner := owners[mention.table]
			if owner == "" || owner == user {
				continue
			}
			use := [2]string{name, mention.table}
			delete(unused, use)
			if !excepted[use] {
				t.Errorf("%s:%d: the table %s belongs to %s; use a function or an SQL fragment from there",
					file.path, mention.line, mention.table, owner)
			}
		}
	}
	for use := range unused {
		t.Errorf("%s no longer names the table %s; remove that from foreignUses", use[0], use[1])
	}
}

// tablePlaces match where our SQL, whose keywords are in capitals, has the name of a table.
var tablePlaces = []*regexp.Regexp{
	regexp.MustCompile(`\b(?:FROM|JOIN|INTO|UPDATE|TABLE)\s+"?(\w+)`),
	regexp.MustCompile(`\bFROM\s+\w+(?: \w+)?,\s+(\w+)`),            // a join with a comma
	regexp.MustCompile(`^\s*(\w+)(?: \w)? (?:WHERE|JOIN|SET|ON)\b`), // the rest of a statement
}

// A function that completes a statement with the name of a table may have that name as a string
// of its own. Names without an underscore are ordinary words too, and cannot be told apart.
var (
	lacksTable = regexp.MustCompile(`\b(?:FROM|JOIN|INTO|UPDATE) (?:$|%)`)
	nameAlone  = regexp.MustCompile(`^[a-z]+_[a-z_]+$`)
)

// A mention is a word in a string that may name a table.
type mention struct {
	table string
	line  int
}

func mentionedTables(file sourceFile) []mention {
	var all []mention
	for _, declaration := range file.syntax.Decls {
		all = append(all, mentionedIn(file, declaration)...)
	}
	return all
}

func mentionedIn(file sourceFile, declaration ast.Decl) []mention {
	var inStatements, alone []mention
	completesStatements := false
	for n := range ast.Preorder(declaration) {
		literal, ok := n.(*ast.BasicLit)
		if !ok || literal.Kind != token.STRING {
			continue
		}
		text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
		line := file.lines.Line(literal.Pos())
		for _, place := range tablePlaces {
			for _, m := range place.FindAllStringSubmatch(text, -1) {
				inStatements = append(inStatements, mention{m[1], line})
			}
		}
		if nameAlone.MatchString(text) {
			alone = append(alone, mention{text, line})
		}
		if lacksTable.MatchString(text) {
			completesStatements = true
		}
	}
	if completesStatements {
		return append(inStatements, alone...)
	}
	return inStatements
}

func TestMentionedTables(t *testing.T) {
	for expression, want := range map[string][]string{
		`"SELECT 1 FROM org o LEFT JOIN\n\tdevice d"`: {"org", "device"},
		`"SELECT 1 FROM org o, device d"`:             {"org", "device"},
		`"INSERT INTO org (id) VALUES ($1)"`:          {"org"},
		`"UPDATE org SET name = $1"`:                  {"org"},
		`"device WHERE org = $1"`:                     {"device"},
		`"SELECT 1 FROM " + pick("retired_org")`:      {"retired_org"},
		`detail["device_type"]`:                       nil,
		`"a message from device %s"`:                  nil,
	} {
		file, err := parseSource("new.go", "package p; var _ = "+expression)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, m := range mentionedTables(file) {
			got = append(got, m.table)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", expression, got, want)
		}
	}
}
