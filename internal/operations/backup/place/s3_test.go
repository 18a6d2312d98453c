package place

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/require"
)

// A mock is an S3 service with a token service, and a metadata service, all on loopback.
type mock struct {
	t            *testing.T
	s3, metadata *httptest.Server
	ca           string

	mu       sync.Mutex // guards requests
	requests []string
}

func newMock(t *testing.T, answer http.HandlerFunc) *mock {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "")
		}
	}
	m := &mock{t: t}
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.requests = append(m.requests, r.Method+" "+r.URL.RequestURI())
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		answer(w, r)
	})
	m.s3, m.metadata = httptest.NewTLSServer(handler), httptest.NewServer(handler)
	t.Cleanup(m.s3.Close)
	t.Cleanup(m.metadata.Close)
	m.ca = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: m.s3.Certificate().Raw}))
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", m.metadata.URL)
	t.Setenv("AWS_ENDPOINT_URL_STS", m.s3.URL)
	return m
}

// dial refuses every address outside loopback before it is resolved, so that no default of
// the library can reach one.
func (m *mock) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if to, err := netip.ParseAddrPort(address); err != nil || !to.Addr().IsLoopback() {
		m.t.Errorf("tried to contact %s", address)
		return nil, errors.New("not loopback")
	}
	return dial(ctx, network, address)
}

func (m *mock) open(a Access) (Place, error) {
	a.Endpoint, a.CA, a.Region = m.s3.URL, m.ca, "eu-west-1"
	return openS3(a, "bucket", "", m.dial)
}

func (m *mock) seen(prefix string) []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(m.requests), func(r string) bool { return !strings.HasPrefix(r, prefix) })
}

func (m *mock) file(text string) string {
	name := filepath.Join(m.t.TempDir(), "file")
	require.OK(m.t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%s</Message></Error>", code, message)
}

// A service says how a mock answers about the object "k".
type service struct {
	versions      []string
	versioning    bool
	google        bool
	listRefusal   string // a code
	deleteRefusal string // "CODE MESSAGE"
}

func (s *service) answer(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	switch {
	case q.Has("versioning") && s.versioning:
		fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
	case q.Has("versioning"):
		fmt.Fprint(w, "<VersioningConfiguration/>")
	case q.Has("versions") && s.listRefusal != "":
		refuse(w, http.StatusBadRequest, s.listRefusal, "no")
	case q.Has("versions") && s.google && r.Header.Get("X-Goog-Interop-List-Objects-Format") != "enabled":
		fmt.Fprint(w, "<ListBucketResult><Marker></Marker></ListBucketResult>")
	case q.Has("versions"):
		fmt.Fprint(w, "<ListVersionsResult><Version><Key>k.damaged</Key><VersionId>9</VersionId></Version>")
		for _, id := range s.versions {
			fmt.Fprintf(w, "<Version><Key>k</Key><VersionId>%s</VersionId></Version>", id)
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	case r.Method == http.MethodHead && s.versioning:
		w.Header().Set("X-Amz-Version-Id", s.versions[0])
	case r.Method == http.MethodDelete && s.deleteRefusal != "":
		code, message, _ := strings.Cut(s.deleteRefusal, " ")
		refuse(w, http.StatusForbidden, code, message)
	case r.Method == http.MethodDelete:
		if s.versioning && !q.Has("versionId") {
			s.versions = append(s.versions, "marker")
		} else {
			s.versions = nil
		}
		w.WriteHeader(http.StatusNoContent)
	}
}

func TestDeleteAtEachService(t *testing.T) {
	two, null := []string{"2", "1"}, []string{"null"}
	const plain, both = "k", "k?versionId=2 k?versionId=1"
	for name, c := range map[string]struct {
		service
		deletes, failure string
	}{
		"versions":                  {service{versions: two, versioning: true}, both, ""},
		"no versioning":             {service{versions: null}, plain, ""},
		"versioning came later":     {service{versions: null, versioning: true}, "k k?versionId=null k?versionId=marker", ""},
		"gone":                      {service{}, "", ""},
		"Google":                    {service{versions: two, google: true}, both, ""},
		"Google refuses its header": {service{listRefusal: "ExcessHeaderValues"}, plain, ""},
		"the same with versions":    {service{listRefusal: "ExcessHeaderValues", versioning: true}, "", "no"},
		"R2":                        {service{listRefusal: "NotImplemented"}, plain, ""},
		"smallest policy":           {service{listRefusal: "AccessDenied"}, plain, ""},
		"too small for versions":    {service{versions: two, versioning: true, listRefusal: "AccessDenied"}, "", "s3:ListBucketVersions"},
		"may not delete":            {service{versions: null, deleteRefusal: "AccessDenied no"}, plain, "s3:DeleteObject on"},
		"may not delete versions":   {service{versions: two, deleteRefusal: "AccessDenied no"}, "k?versionId=2", "s3:DeleteObjectVersion"},
		"locked at Amazon": {
			service{versions: two, deleteRefusal: "AccessDenied object protected by object lock"},
			"k?versionId=2",
			ErrLocked.Error(),
		},
		"locked at R2":               {service{listRefusal: "NotImplemented", deleteRefusal: "ObjectLockedByBucketPolicy no"}, plain, ErrLocked.Error()},
		"temporary keys have lapsed": {service{listRefusal: "ExpiredToken"}, "", "session token has expired"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMock(t, c.answer)
			p, err := m.open(Access{AccessKey: "key", SecretKey: "secret"})
			require.OK(t, err)
			err = p.Delete(t.Context(), "k")
			if (err == nil) != (c.failure == "") || !strings.Contains(fmt.Sprint(err), c.failure) {
				t.Errorf("%v, want %q", err, c.failure)
			}
			if got := strings.ReplaceAll(strings.Join(m.seen("DELETE"), " "), "DELETE /bucket/", ""); got != c.deletes {
				t.Errorf("deleted %q, want %q", got, c.deletes)
			}
		})
	}
}

// roles gives out keys that have expired already, so that each request needs new ones. The
// session token names what asked for them.
func roles(used *[]string) http.HandlerFunc {
	const expired = "2000-01-01T00:00:00Z"
	return func(w http.ResponseWriter, r *http.Request) {
		asJSON := func(token string) {
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"a","SecretAccessKey":"s","Token":%q,"Expiration":%q}`, token, expired)
		}
		switch {
		case strings.HasPrefix(r.URL.Path, "/bucket/"):
			*used = append(*used, r.Header.Get("X-Amz-Security-Token"))
		case r.URL.Path == "/latest/api/token":
			fmt.Fprint(w, "v2")
		case strings.HasSuffix(r.URL.Path, "/security-credentials/"):
			fmt.Fprint(w, "backup")
		case strings.HasSuffix(r.URL.Path, "/security-credentials/backup"):
			asJSON("instance " + r.Header.Get("X-Aws-Ec2-Metadata-Token"))
		case r.URL.Path == "/container":
			asJSON("container " + r.Header.Get("Authorization"))
		case r.FormValue("RoleArn") == "arn:denied":
			refuse(w, http.StatusForbidden, "AccessDenied", "not authorized")
		default:
			fmt.Fprintf(w, `<%sResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><%[1]sResult><Credentials><AccessKeyId>a</AccessKeyId><SecretAccessKey>s</SecretAccessKey>`+
				`<SessionToken>%s/%s</SessionToken><Expiration>%s</Expiration></Credentials></%[1]sResult></%[1]sResponse>`,
				r.FormValue("Action"), r.FormValue("RoleArn"), r.FormValue("WebIdentityToken"), expired)
		}
	}
}

func TestRoles(t *testing.T) {
	const web = "AWS_WEB_IDENTITY_TOKEN_FILE=TOKEN AWS_ROLE_ARN=arn:web AWS_CA_BUNDLE=AUTHORITY "
	const pod = "AWS_CONTAINER_CREDENTIALS_FULL_URI=METADATA/container AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=TOKEN"
	for name, c := range map[string]struct {
		access             Access
		env, used, failure string
	}{
		"session token":         {Access{AccessKey: "a", SecretKey: "s", SessionToken: "t"}, "", "t, t", ""},
		"instance":              {Access{Role: RoleInstance}, "", "instance v2, instance v2", ""},
		"container":             {Access{Role: RoleContainer}, pod, "container first, container second", ""},
		"web identity":          {Access{Role: RoleWebIdentity}, web, "arn:web/first, arn:web/second", ""},
		"assumed":               {Access{AccessKey: "a", SecretKey: "s", Role: "arn:other"}, "", "arn:other/, arn:other/", ""},
		"assumed at the bucket": {Access{AccessKey: "a", SecretKey: "s", Role: "arn:other"}, "AWS_ENDPOINT_URL_STS=", "arn:other/, arn:other/", ""},
		"nothing asked for":     {Access{}, web, "", "needs credentials"},
		"unknown":               {Access{Role: "admin"}, "", "", "must be instance"},
		"no metadata":           {Access{Role: RoleInstance}, "AWS_EC2_METADATA_DISABLED=true", "", "DISABLED"},
		"instance in a pod":     {Access{Role: RoleInstance}, web, "", "--aws-role web-identity"},
		"no container":          {Access{Role: RoleContainer}, "", "", "AWS_CONTAINER_CREDENTIALS"},
		"no token":              {Access{Role: RoleWebIdentity}, "", "", "AWS_WEB_IDENTITY_TOKEN_FILE"},
		"no token service":      {Access{Role: RoleWebIdentity}, web + "AWS_ENDPOINT_URL_STS=", "", "not at Amazon"},
		"token in the clear":    {Access{Role: RoleWebIdentity}, web + "AWS_ENDPOINT_URL_STS=METADATA", "", "https"},
		"denied":                {Access{Role: RoleWebIdentity}, web + "AWS_ROLE_ARN=arn:denied", "", "role web-identity: not authorized"},
	} {
		t.Run(name, func(t *testing.T) {
			var used []string
			m := newMock(t, roles(&used))
			token := m.file("first")
			fill := strings.NewReplacer("TOKEN", token, "AUTHORITY", m.file(m.ca), "METADATA", m.metadata.URL)
			for setting := range strings.FieldsSeq(c.env) {
				variable, value, _ := strings.Cut(setting, "=")
				t.Setenv(variable, fill.Replace(value))
			}
			p, err := m.open(c.access)
			for i := 0; i < 2 && err == nil; i++ {
				err = p.Put(t.Context(), "k", []byte("x"))
				require.OK(t, os.WriteFile(token, []byte("second"), 0o600))
			}
			if (err == nil) != (c.failure == "") || !strings.Contains(fmt.Sprint(err), c.failure) {
				t.Errorf("%v, want %q", err, c.failure)
			}
			asked := m.seen("PUT /latest")
			if got := strings.Join(used, ", "); got != c.used {
				t.Errorf("used %q, want %q", got, c.used)
			}
			if len(asked) > 0 && name != "instance" {
				t.Error("the metadata service was asked")
			}
		})
	}
}

func TestRegionalTokenService(t *testing.T) {
	endpoints := map[string]string{
		"eu-west-1":    "https://sts.eu-west-1.amazonaws.com",
		"cn-north-1":   "https://sts.cn-north-1.amazonaws.com.cn",
		"example.com/": "",
	}
	for region, want := range endpoints {
		if got, _ := stsEndpoint("", region); got != want { // only text; nothing is contacted
			t.Errorf("%s: %q", region, got)
		}
	}
}
