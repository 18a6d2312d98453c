package place

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1" //nolint:gosec // the format of known_hosts prescribes it
	"encoding/base64"
	"net/url"
	"path"
	"slices"
	"strings"

	"golang.org/x/crypto/ssh"
)

// UseKnownHosts sets the keys that the text of a known_hosts file has for the server of an SFTP address. It reads the file as OpenSSH
// does. Package ssh/knownhosts is not used, because it has no lookup, and refuses a whole file for one line that it cannot read.
func (a *Access) UseKnownHosts(text []byte, u *url.URL) {
	host := strings.ToLower(u.Hostname())
	names := []string{host}
	if port := u.Port(); port != "" && port != "22" {
		names = []string{"[" + host + "]:" + port, host} // the bare name counts only if the first has no key
	}
	a.HostKeys, a.HostAuthorities, a.RevokedKeys = nil, nil, nil
	for _, name := range names {
		found := knownKeys(text, name)
		a.HostKeys = found[""]
		a.HostAuthorities = append(a.HostAuthorities, found["@cert-authority"]...)
		a.RevokedKeys = append(a.RevokedKeys, found["@revoked"]...)
		if len(a.HostKeys) > 0 {
			break
		}
	}
	a.HostKeys = slices.DeleteFunc(a.HostKeys, func(key string) bool { return slices.Contains(a.RevokedKeys, key) })
}

// knownKeys returns the keys of a host by the marker of their line. It skips unreadable lines.
func knownKeys(text []byte, host string) map[string][]string {
	found := map[string][]string{}
	for line := range bytes.Lines(text) {
		fields := strings.Fields(string(line))
		marker := ""
		if len(fields) > 0 && strings.HasPrefix(fields[0], "@") {
			marker, fields = fields[0], fields[1:]
		}
		if len(fields) < 3 || strings.HasPrefix(fields[0], "#") || !hostMatches(fields[0], host) {
			continue
		}
		blob, err := base64.StdEncoding.DecodeString(fields[2])
		if err != nil {
			continue
		}
		key, err := ssh.ParsePublicKey(blob)
		if err != nil {
			continue
		}
		found[marker] = append(found[marker], string(ssh.MarshalAuthorizedKey(plainKey(key))))
	}
	return found
}

// hostMatches applies a hashed name, or a list of patterns in which a negated one wins.
func hostMatches(patterns, host string) bool {
	if hashed, ok := strings.CutPrefix(patterns, "|1|"); ok {
		encodedSalt, hash, _ := strings.Cut(hashed, "|")
		salt, err := base64.StdEncoding.DecodeString(encodedSalt)
		if err != nil {
			return false
		}
		mac := hmac.New(sha1.New, salt)
		mac.Write([]byte(host))
		return base64.StdEncoding.EncodeToString(mac.Sum(nil)) == hash
	}
	onlyWildcards := strings.NewReplacer(`[`, `\[`, `\`, `\\`)
	matches := false
	for pattern := range strings.SplitSeq(strings.ToLower(patterns), ",") {
		pattern, negated := strings.CutPrefix(pattern, "!")
		ok, _ := path.Match(onlyWildcards.Replace(pattern), host) // escaped, no pattern is malformed
		if ok && negated {
			return false
		}
		matches = matches || ok
	}
	return matches
}
