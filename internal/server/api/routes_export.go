package api

import "github.com/danielgtaylor/huma/v2"

// exportRoutes move an organisation to another server. An import also uses the ordinary routes.
func (s *server) exportRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/export", "export-org", "Download all data of an organisation as a zip file", s.exportOrg)
	get(s, a, "/orgs/{org}/export/with-secrets", "export-org-with-secrets",
		"Download it with the hashes of its clients' secrets, encrypted to another server", s.exportOrgWithSecrets)
	get(s, a, "/server/move-key", "get-move-key", "Show the public key to which other servers encrypt secrets for this one", s.getMoveKey)
	end(s, a, "/server/move-key/check", "check-export-envelope", "Check that this server can open the secrets of an export", s.checkEnvelope)
	act(s, a, "/orgs/{org}/import/api-keys", "import-app", "During an import, create an API key with the id that it had", s.importApp)
	end(s, a, "/orgs/{org}/import/secrets", "import-secrets", "During an import, give clients the secrets that they had", s.importSecrets)
	end(s, a, "/orgs/{org}/import/expiries", "import-expiry", "During an import, give a token the end that it had", s.importExpiry)
	get(s, a, interfaceDefinitions, "list-interface-definitions",
		"List Watson's schemas, interfaces, rules and things, each after those it needs", s.listDefinitions)
	end(s, a, interfaceDefinitions, "create-interface-definition", "Create one of them, with the id that it had on another server", s.createDefinition)
}
