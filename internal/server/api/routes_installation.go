package api

import "github.com/danielgtaylor/huma/v2"

// installationRoutes are about running the installation.
func (s *server) installationRoutes(a huma.API) {
	s.backupRoutes(a)
	s.encryptionRoutes(a)
	get(s, a, "/cluster", "get-cluster", "Show the nodes and groups of the cluster, and what is wrong", s.getCluster)
	get(s, a, "/server/admins", "list-administrators", "List the server's administrators", s.listAdministrators)
	create(s, a, "/server/admins", "add-administrator", "Make somebody an administrator of the server", s.addAdministrator)
	remove(s, a, "/server/admins/{person}", "remove-administrator", "Take an administrator's rights; the account stays", s.removeAdministrator)
}

func (s *server) encryptionRoutes(a huma.API) {
	get(s, a, "/server/keys", "get-server-keys", "Show what protects the master key, and check that it unlocks", s.getServerKeys)
	act(s, a, "/server/keys/rotate", "rotate-server-keys", "Replace the master key and all data keys", s.rotateServerKeys)
	act(s, a, "/server/keys/protect", "protect-master-key", "Change what protects the master key, and rotate all keys", s.protectMasterKey)
	get(s, a, "/orgs/{org}/key", "get-org-key", "Show the age of an organisation's data key", s.getOrgKey)
	act(s, a, "/orgs/{org}/key/rotate", "rotate-org-key", "Seal an organisation's data with a new key from now on", s.rotateOrgKey)
}

// backupRoutes are for the server's administrators.
func (s *server) backupRoutes(a huma.API) {
	get(s, a, "/backups", "get-backups", "Show the places for backups, and their last results", s.getBackups)
	act(s, a, "/backups", "create-backup", "Start a backup", s.createBackup)
	act(s, a, "/backups/verify", "verify-backups", "Start verifying every backup", s.verifyBackups)
	act(s, a, "/backups/restore", "restore-org", "Start restoring an organisation from its backup", s.restoreOrg)
	act(s, a, "/backups/drop", "drop-backup", "Start deleting one backup", s.dropBackup)
	get(s, a, "/backups/jobs/{id}", "get-backup-job", "Show whether a job is done", s.getBackupJob)
	end(s, a, "/backups/key", "set-backup-key", "Set the public key for backups", s.setBackupKey)
	end(s, a, "/backups/retention", "set-backup-retention", "Set how many backups are kept", s.setBackupRetention)
	end(s, a, "/backups/forget", "forget-backup-place", "Stop backing up to a place", s.forgetBackupPlace)
	end(s, a, "/backups/drills", "note-backup-drill", "Record the result of a drill", s.noteBackupDrill)
}
