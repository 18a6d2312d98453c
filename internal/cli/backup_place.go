package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"

	"filippo.io/age"
	"github.com/spf13/cobra"

	"github.com/keepmq/keepmq/client"
	"github.com/keepmq/keepmq/internal/base/textfile"
	"github.com/keepmq/keepmq/internal/operations/backup"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
	"github.com/keepmq/keepmq/internal/server/node"
)

const placeHelp = `A place is a folder, s3://BUCKET/PATH or sftp://USER@HOST/PATH.
S3 takes AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY from the environment, and if
needed AWS_SESSION_TOKEN, AWS_ENDPOINT_URL, AWS_REGION and AWS_CA_BUNDLE; or a role
with --aws-role. SFTP takes --ssh-key, and a PATH that starts with ~/ is in the home folder.`

// placeFlags name a place for backups.
type placeFlags struct{ address, role, sshKey, knownHosts string }

func (p *placeFlags) register(c *cobra.Command, name, help string) {
	c.Flags().StringVar(&p.address, name, "", help)
	c.Flags().StringVar(&p.role, "aws-role", "", "S3: instance, container, web-identity, or the ARN of a role to assume with the keys")
	c.Flags().StringVar(&p.sshKey, "ssh-key", "", "SFTP: file with a private key that has no passphrase")
	c.Flags().StringVar(&p.knownHosts, "known-hosts", "~/.ssh/known_hosts", "SFTP: file with the host's public key")
}

// access collects the credentials for the place.
func (p *placeFlags) access() (a place.Access, err error) {
	if !strings.Contains(p.address, "://") {
		if a.Address, err = textfile.Path(p.address); err == nil {
			a.Address, err = filepath.Abs(a.Address)
		}
		return a, err
	}
	u, err := url.Parse(strings.TrimSuffix(p.address, "/"))
	if err != nil {
		return a, errors.New("the place is not a valid URL; a folder in the home folder is sftp://USER@HOST/~/PATH") // not quoted: the URL may hold a password
	}
	var file []byte
	switch u.Scheme {
	case "s3":
		if name := os.Getenv("AWS_CA_BUNDLE"); name != "" {
			file, err = textfile.ReadPEM(name)
		}
		a = place.Access{
			Endpoint: first(os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL")),
			Region:   first(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")),
			CA:       string(file),
			Role:     p.role,
		}
		if p.role == "" || strings.HasPrefix(p.role, "arn:") {
			a.AccessKey, a.SecretKey, a.SessionToken = os.Getenv("AWS_ACCESS_KEY_ID"), os.Getenv("AWS_SECRET_ACCESS_KEY"), os.Getenv("AWS_SESSION_TOKEN")
		}
		if p.role == "" && a.AccessKey == "" && a.SecretKey == "" {
			a.Role = place.RoleOfEnvironment()
		}
	case "sftp":
		if p.sshKey == "" {
			return a, hint("make one just for backups with ssh-keygen, because the server stores it", "SFTP needs --ssh-key")
		}
		if me, err := user.Current(); err == nil && u.User == nil {
			u.User = url.User(me.Username)
		}
		if file, err = textfile.ReadText(p.sshKey); err != nil {
			return a, err
		}
		a.SSHKey = string(file)
		file, err = textfile.ReadText(p.knownHosts)
		a.UseKnownHosts(file, u)
	}
	a.Address = u.String()
	return a, err
}

// open connects to the place from this machine.
func (p *placeFlags) open(ctx context.Context, use func(archive.Archive) error) error {
	a, err := p.access()
	if err != nil {
		return err
	}
	in, err := place.Open(ctx, a)
	if err != nil {
		return err
	}
	defer in.Close()
	return use(archive.Archive{Place: in, Faults: new(archive.Faults)})
}

// sourceFlags name a backup, and the key that opens it.
type sourceFlags struct {
	placeFlags
	identity, at string

	keys []age.Identity // set by parse
	time time.Time
}

func (s *sourceFlags) register(c *cobra.Command, help string) {
	s.placeFlags.register(c, "from", help)
	c.Flags().StringVar(&s.identity, "identity", backupKeyFile, "file with the private key")
	c.Flags().StringVar(&s.at, "at", "", "take the last backup up to this time (default: the latest)")
}

func (s *sourceFlags) parse() error {
	const advice = "give the file that keepmq backup key wrote, with --identity"
	text, err := textfile.ReadText(s.identity)
	if err != nil {
		return hint(advice, "%v", err)
	}
	var keys []byte
	for line := range bytes.Lines(text) {
		keys = append(append(keys, bytes.ToUpper(bytes.TrimSpace(line))...), '\n')
	}
	if s.keys, err = age.ParseIdentities(bytes.NewReader(keys)); err != nil {
		return hint(advice, "%s is not an age private key", s.identity)
	}
	if s.at != "" {
		s.time, err = parseBackupTime(s.at, time.Now())
	}
	return err
}

var inMinutes = regexp.MustCompile(`[ T]\d+:\d\d$`)

// parseBackupTime reads --at. A time in minutes includes its whole minute, because that is how the time of a backup is printed.
func parseBackupTime(text string, now time.Time) (time.Time, error) {
	t, err := parseTime(text, now)
	if err != nil || !inMinutes.MatchString(text) {
		return t, err
	}
	return t.Add(time.Minute - time.Nanosecond), nil
}

// readBackup unlocks the chosen backup, and passes it to use. It marks the damaged chunks
// that were met, and returns the backup's time if it got that far.
func (e *env) readBackup(ctx context.Context, from *sourceFlags, in archive.Archive, use func(*backup.Source) error) (time.Time, error) {
	defer e.markFaults(ctx, in)
	b, err := in.At(ctx, from.time)
	if archive.IsLost(err) {
		return b.Time, fmt.Errorf("the backup of %s cannot be restored: its index %w", day(b.Time), err)
	}
	if err != nil {
		return b.Time, err
	}
	if from.time.IsZero() {
		times, err := in.Times(ctx)
		if err != nil {
			return b.Time, err
		}
		if n := len(times); n > 0 && times[n-1].After(b.Time) && archive.InFuture(times[n-1], time.Now()) {
			e.note("Skipping backups dated in the future. If this machine's clock is wrong, give --at %s", times[n-1].Local().Format(archive.TimeFormat))
		}
	}
	src, err := backup.Unlock(ctx, b, from.keys)
	if err != nil {
		return b.Time, err
	}
	err = use(src)
	if errors.Is(err, backup.ErrTooNew) {
		err = adviseOlder(ctx, from, in, err)
	}
	return b.Time, err
}

// adviseOlder extends the error about a backup that is too new: it names a backup that this release can read.
func adviseOlder(ctx context.Context, from *sourceFlags, in archive.Archive, tooNew error) error {
	taken, err := backup.NewestReadable(ctx, in, from.keys, node.Format())
	if err != nil {
		return errors.Join(tooNew, err)
	}
	if taken.IsZero() {
		return &hintError{tooNew, "this place has no backup that this version can read"}
	}
	at := taken.Local().Format(archive.TimeFormat)
	return &hintError{tooNew, "to take the newest backup that this version can read, add --at " + at}
}

func (e *env) markFaults(ctx context.Context, in archive.Archive) {
	names := in.Faults.Names()
	if len(names) == 0 {
		return
	}
	e.note("Damaged or missing files in the place: %d, such as %s. Second copies made up for %d.", len(names), names[0], len(names)-len(in.Faults.Lost()))
	if err := in.MarkFaults(ctx); err != nil {
		e.note("They cannot be marked from here (%v). So that no new backup relies on them, run: keepmq backup verify", err)
	}
}

// forServer returns the place and its credentials in the form that the API expects.
func (p *placeFlags) forServer() (client.BackupAccess, error) {
	if runtime.GOOS != "linux" && !strings.Contains(p.address, "://") {
		// The server is another machine, where this one's drives and working folder mean nothing.
		if !path.IsAbs(p.address) {
			return client.BackupAccess{}, hint("give its full path there, such as /mnt/backup", "the folder must be on the server, which writes the backups")
		}
		return client.BackupAccess{Address: path.Clean(p.address)}, nil
	}
	a, err := p.access()
	return client.BackupAccess{
		Address: a.Address, Endpoint: a.Endpoint, Region: a.Region, CA: a.CA,
		AccessKey: a.AccessKey, SecretKey: a.SecretKey, SessionToken: a.SessionToken, Role: a.Role,
		SshKey: a.SSHKey, HostKeys: a.HostKeys, HostAuthorities: a.HostAuthorities, RevokedKeys: a.RevokedKeys,
	}, err
}
