package artifact

// TokenExists is SQL that selects TRUE if the organisation $1 has the download token $2, and otherwise no row.
const TokenExists = `SELECT TRUE FROM artifact_token WHERE org = $1 AND id = $2`

// FromVersions is SQL for the versions, deleted ones too, of the artifact of the organisation
// $1 that a parameter names. Conditions on the columns version and state may follow.
func FromVersions(name string) string {
	return ` FROM artifact WHERE org = $1 AND name = ` + name + ` `
}
