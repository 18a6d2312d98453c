package console

import (
	"context"
	"encoding/base64"
	"html/template"
	"net/http"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/operations/backup/archive"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
)

const (
	newBackupPath = "/backups/new"
	// firstBackupWait is how long the form waits for the first backup, so that it can show a wrong place at its field.
	firstBackupWait = 20 * time.Second
)

// A backupSetupPage asks for the key, if the server has none, and then for a place.
type backupSetupPage struct {
	frame
	said
	HasKey bool
	First  bool // the server has no place yet

	// A pair that was made just now. The server stores neither half until the person has confirmed that the file is saved.
	Recipient, KeyFile string

	OwnKey, Address input
	S3, SFTP        []input
}

// KeyDownload returns the key's file as an address, so that the private key needs no second request.
func (p backupSetupPage) KeyDownload() template.URL {
	return template.URL("data:application/octet-stream;base64," + base64.StdEncoding.EncodeToString([]byte(p.KeyFile))) //nolint:gosec // it is encoded
}

// Goes reports whether the typed address begins with the given scheme. The fields for that scheme are then unfolded.
func (p backupSetupPage) Goes(scheme string) bool {
	return strings.HasPrefix(p.Address.Value, scheme+":")
}

func (s *server) showBackupSetup(w http.ResponseWriter, r *http.Request, actor iam.Actor, p backupSetupPage) error {
	status, err := s.Backups.Status(r.Context(), actor)
	if err != nil {
		return err
	}
	p.HasKey, p.First = status.Recipient != "", len(status.Places) == 0
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	p.OwnKey = input{Name: "recipient", Label: "Public key", Max: 4000, Secret: true, Hint: "It begins with age1. Never enter the private key here."}
	p.Address = refill(r, input{Name: "address", Label: "Place", Called: "place", Max: 1000,
		Hint: "A folder on the server, such as /mnt/usb. Or s3://BUCKET/PATH, or sftp://USER@HOST/PATH."})[0]
	p.S3 = refill(r,
		input{Name: "access_key", Label: "Access key", Optional: true},
		input{Name: "secret_key", Label: "Secret key", Type: "password", Optional: true},
		input{Name: "region", Label: "Region", Optional: true, Hint: "Such as eu-central-1."},
		input{Name: "endpoint", Label: "Endpoint", Optional: true, Hint: "The https address of the service. Leave it empty for Amazon."},
		input{Name: "ca", Label: "CA certificate", Type: "area", Rows: 2, Optional: true, Hint: "Only if the endpoint's certificate is from your own CA."})
	p.SFTP = refill(r,
		input{Name: "ssh_key", Label: "SSH key", Called: "ssh key", Type: "area", Rows: 3, Optional: true, Secret: true,
			Hint: "A private key without a passphrase. The server stores it, so use one just for backups."},
		input{Name: "host_key", Label: "Host key", Called: "host key", Type: "area", Rows: 2, Optional: true,
			Hint: "The public key of the SFTP server, or its line from a known_hosts file."})
	return s.render(w, r, p.status(), "backup_setup.html", p)
}

func (s *server) setUpBackup(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	var p backupSetupPage
	next := newBackupPath
	switch posted(r, "do") {
	case "make-key":
		err = s.makeBackupKey(r.Context(), actor, &p)
		return showRefusal(w, r, actor, err, s.showBackupSetup, p)
	case "key":
		err = s.setBackupKey(r, actor)
	default:
		var job string
		job, err = s.addBackupPlace(r, actor)
		next = "/backups?job=" + job
	}
	if err != nil {
		return showRefusal(w, r, actor, err, s.showBackupSetup, p)
	}
	return redirect(w, r, next)
}

func (s *server) makeBackupKey(ctx context.Context, actor iam.Actor, p *backupSetupPage) (err error) {
	if err := s.registry.People.MayTakeKeys(ctx, actor); err != nil {
		return err
	}
	p.Recipient, p.KeyFile, err = archive.NewKey()
	return err
}

func (s *server) setBackupKey(r *http.Request, actor iam.Actor) error {
	recipient := posted(r, "recipient")
	if !strings.HasPrefix(recipient, "age1") { // the service's error would quote a private key
		return errs.E(errs.Invalid, "recipient must be a public key that begins with age1")
	}
	if posted(r, "saved") == "" {
		return errs.E(errs.Invalid, "confirm that you have saved the private key, because no backup can be restored without it")
	}
	err := s.Backups.SetKey(r.Context(), actor, recipient, false)
	if err != nil && errs.CodeOf(err) == errs.Conflict {
		return errs.E(errs.Conflict, "the server has another key already, so this one is not used. Make sure that somebody has the file of that key")
	}
	return err
}

// addBackupPlace starts the first backup to the posted place, and returns its job.
func (s *server) addBackupPlace(r *http.Request, actor iam.Actor) (string, error) {
	to, err := postedBackupPlace(r)
	if err != nil {
		return "", err
	}
	job, err := s.Backups.Create(r.Context(), actor, &to, posted(r, "take_over") != "")
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(r.Context(), firstBackupWait)
	defer cancel()
	job, err = s.Backups.AwaitJob(ctx, actor, job.ID)
	if err != nil {
		return "", err
	}
	if job.Error != "" {
		reason := strings.ReplaceAll(job.Error, "run: keepmq backup create --take-over", `tick "Take over this place"`)
		return "", errs.E(errs.Invalid, "place cannot be used: %s", reason)
	}
	return job.ID, nil
}

// postedBackupPlace reads only the fields that the kind of address needs.
func postedBackupPlace(r *http.Request) (place.Access, error) {
	to := place.Access{Address: posted(r, "address")}
	if !strings.Contains(to.Address, "://") {
		to.Address = filepath.Clean(to.Address)
		return to, nil
	}
	u, err := url.Parse(strings.TrimSuffix(to.Address, "/"))
	if err != nil {
		return to, errs.E(errs.Invalid, "place must be a folder, s3://BUCKET/PATH or sftp://USER@HOST/PATH")
	}
	to.Address = u.String()
	var bad iam.Mistakes
	need := func(field, called string) string {
		if posted(r, field) == "" {
			bad.Add(errs.E(errs.Invalid, "%s is needed for this place", called))
		}
		return posted(r, field)
	}
	switch u.Scheme {
	case "s3":
		to.AccessKey, to.SecretKey = need("access_key", "access_key"), need("secret_key", "secret_key")
		to.Region, to.Endpoint, to.CA = posted(r, "region"), posted(r, "endpoint"), posted(r, "ca")
	case "sftp":
		to.SSHKey = strings.ReplaceAll(need("ssh_key", "ssh key"), "\r", "") + "\n"
		hostKey := need("host_key", "host key")
		to.UseKnownHosts([]byte(hostKey), u)
		if len(to.HostKeys)+len(to.HostAuthorities) == 0 {
			to.HostKeys = []string{hostKey}
		}
	}
	return to, bad.Err()
}
