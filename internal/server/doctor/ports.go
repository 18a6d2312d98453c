package doctor

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/keepmq/keepmq/internal/server/config"
)

const (
	portTime = 5 * time.Second
	soon     = 6 * time.Hour // a certificate that ends within it should have been renewed
)

// ports asks the server as clients do.
func ports(ctx context.Context, c config.Config) []Finding {
	if !c.Has(config.RoleServer) {
		return nil // no single role has both the ports and the authority to check them with
	}
	t := &tls.Config{ServerName: c.Domain, RootCAs: authorities(c.Data)}
	mqtt, runs := port(ctx, "port of MQTT", c.MQTT.Listen, t)
	all := []Finding{mqtt}
	if !runs {
		return append(all, name(ctx, c.Domain))
	}
	https, runs := port(ctx, "port of the console", c.HTTPS.Listen, t)
	if all = append(all, https); runs {
		all = append(all, ready(ctx, c.HTTPS.Listen, t))
	}
	return append(all, name(ctx, c.Domain))
}

// authorities returns whom the system trusts, and the installation's own.
func authorities(data string) *x509.CertPool {
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	for _, name := range []string{"ca.pem", "server-ca.pem"} {
		if pem, err := os.ReadFile(filepath.Join(data, name)); err == nil {
			pool.AppendCertsFromPEM(pem)
		}
	}
	return pool
}

// local is where this machine reaches what listens at an address.
func local(listen string) string {
	host, port, _ := net.SplitHostPort(listen)
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "localhost"
	}
	return net.JoinHostPort(host, port)
}

// port looks at who answers there, and reports whether somebody does.
func port(ctx context.Context, about, listen string, t *tls.Config) (Finding, bool) {
	ctx, cancel := context.WithTimeout(ctx, portTime)
	defer cancel()
	at := local(listen)
	c, err := (&tls.Dialer{Config: t}).DialContext(ctx, "tcp", at)
	switch wrong := new(tls.CertificateVerificationError); {
	case errors.Is(err, syscall.ECONNREFUSED):
		return warn(about, "nothing answers at "+at, "start the server with keepmq serve, or name its configuration with --config"), false
	case errors.As(err, &wrong):
		return bad(about, fmt.Sprintf("clients refuse the certificate at %s: %v", at, wrong.Err), "see keepmq server certificates, and domain and names in the configuration"), true
	case err != nil:
		return bad(about, err.Error(), "if the server runs, it may have reached its limit of open files; otherwise another program may use that port"), false
	}
	defer c.Close()
	seen := c.(*tls.Conn).ConnectionState()
	ends := seen.PeerCertificates[0].NotAfter
	said := fmt.Sprintf("answers at %s with %s; its certificate expires on %s", at, tls.VersionName(seen.Version), ends.UTC().Format("2006-01-02 15:04 UTC"))
	if time.Until(ends) < soon {
		return bad(about, said, "it should have been renewed: the server's log says why not"), true
	}
	return good(about, said), true
}

// ready asks the server whether it can do its work.
func ready(ctx context.Context, listen string, t *tls.Config) Finding {
	const about = "server"
	ctx, cancel := context.WithTimeout(ctx, portTime)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+local(listen)+"/readyz", nil)
	if err != nil {
		return bad(about, err.Error(), "")
	}
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: t, DisableKeepAlives: true}}
	res, err := client.Do(r)
	if err != nil {
		return bad(about, err.Error(), "")
	}
	defer res.Body.Close()
	reason, _ := io.ReadAll(io.LimitReader(res.Body, 4096)) // the status is enough without it
	if bytes.Contains(reason, []byte("is a standby")) {
		return good(about, "is a standby, and so serves no clients")
	}
	if res.StatusCode != http.StatusOK {
		return bad(about, notReady(reason), "its log has the cause: it needs its database, its data folder and, in a cluster, the other nodes")
	}
	return good(about, "is ready")
}

// notReady returns the finding for the body of a refusal by /readyz.
func notReady(body []byte) string {
	var problem struct{ Detail string }
	if json.Unmarshal(body, &problem) != nil || problem.Detail == "" {
		return "is not ready"
	}
	if rest, found := strings.CutPrefix(problem.Detail, "the server "); found {
		return rest
	}
	return "is not ready: " + problem.Detail
}

// name looks the installation's name up, as devices do.
func name(ctx context.Context, domain string) Finding {
	const about = "name"
	ctx, cancel := context.WithTimeout(ctx, portTime)
	defer cancel()
	if domain == config.Default().Domain {
		return warn(about, "the installation is called "+domain+", which others cannot reach", "set domain to its DNS name")
	}
	all, err := net.DefaultResolver.LookupHost(ctx, domain)
	if err != nil {
		return bad(about, fmt.Sprintf("%s cannot be looked up: %v", domain, err), "make a DNS record for it, and one for *.messaging."+domain+" if devices name their organisation")
	}
	return good(about, fmt.Sprintf("%s is %s", domain, all[0]))
}
