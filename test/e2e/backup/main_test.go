// Package backup tests backups and restores with the built program: to folders, S3 and SFTP, under load, and with damaged files.
package backup

import (
	"testing"

	"github.com/keepmq/keepmq/test/framework/server"
)

func TestMain(m *testing.M) { server.Main(m) }
