package keyservice

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

const (
	testRegion = "eu-west-1"
	testSecret = "not-a-secret"
	firstARN   = "arn:aws:kms:eu-west-1:111122223333:key/first"
	secondARN  = "arn:aws:kms:eu-west-1:111122223333:key/second"
)

// A kms answers Encrypt and Decrypt as AWS documents them.
type kms struct {
	mu       sync.Mutex // guards the fields below
	alias    string     // what alias/keepmq points to
	disabled bool
	down     string // a region that fails
	blobs    map[string]kmsRequest
}

type kmsRequest struct {
	KeyID                     string `json:"KeyId"`
	Plaintext, CiphertextBlob []byte
	EncryptionContext         map[string]string
}

func startKMS(t *testing.T) *kms {
	k := &kms{alias: firstARN, blobs: map[string]kmsRequest{}}
	url, ca := serveTLS(t, k.serve)
	t.Setenv("AWS_ENDPOINT_URL_KMS", url)
	t.Setenv("AWS_CA_BUNDLE", ca)
	t.Setenv("AWS_REGION", testRegion)
	t.Setenv("AWS_ACCESS_KEY_ID", "TESTER")
	t.Setenv("AWS_SECRET_ACCESS_KEY", testSecret)
	t.Setenv("AWS_SESSION_TOKEN", "session-token")
	return k
}

func (k *kms) change(do func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	do()
}

func (k *kms) serve(w http.ResponseWriter, r *http.Request) {
	k.mu.Lock()
	defer k.mu.Unlock()
	refuse := func(kind, message string) {
		w.WriteHeader(http.StatusBadRequest)
		_ = json.NewEncoder(w).Encode(map[string]string{"__type": kind, "message": message})
	}
	body, _ := io.ReadAll(r.Body)
	var in kmsRequest
	if json.Unmarshal(body, &in) != nil || r.Header.Get("Content-Type") != "application/x-amz-json-1.1" {
		refuse("SerializationException", "")
		return
	}
	if in.KeyID == "alias/keepmq" {
		in.KeyID = k.alias
	}
	stored := k.blobs[string(in.CiphertextBlob)]
	region := strings.Split(in.KeyID, ":")[3]
	if strings.Contains(stored.KeyID, "/mrk-") { // each replica decrypts, under its own ARN
		stored.KeyID = strings.Replace(stored.KeyID, strings.Split(stored.KeyID, ":")[3], region, 1)
	}
	switch canonical, ok := checkSignature(r, body); {
	case !ok:
		refuse("InvalidSignatureException", "The signature does not match.\n\nThe request should have been\n"+canonical)
	case !strings.Contains(r.Header.Get("Authorization"), "/"+region+"/"):
		refuse("NotFoundException", "Invalid arn "+region)
	case region == k.down:
		refuse("KMSInternalException", "")
	case k.disabled:
		refuse("DisabledException", in.KeyID+" is disabled.")
	case r.Header.Get("X-Amz-Target") == "TrentService.Encrypt":
		blob := rand.Text()
		k.blobs[blob] = in
		_ = json.NewEncoder(w).Encode(map[string]any{"KeyId": in.KeyID, "CiphertextBlob": []byte(blob)})
	case r.Header.Get("X-Amz-Target") != "TrentService.Decrypt" || stored.KeyID != in.KeyID:
		refuse("IncorrectKeyException", "")
	case in.EncryptionContext["purpose"] != cmp.Or(stored.EncryptionContext["purpose"], "required"):
		refuse("InvalidCiphertextException", "")
	default:
		_ = json.NewEncoder(w).Encode(map[string]any{"KeyId": in.KeyID, "Plaintext": stored.Plaintext})
	}
}

var authorization = regexp.MustCompile(`^AWS4-HMAC-SHA256 Credential=TESTER/(\d{8}/[\w-]+/kms/aws4_request), ?` +
	`SignedHeaders=(\S+), ?Signature=(\w+)$`)

// checkSignature computes Signature Version 4 from its specification, not with the library that signs.
func checkSignature(r *http.Request, body []byte) (canonical string, ok bool) {
	m := authorization.FindStringSubmatch(r.Header.Get("Authorization"))
	if m == nil || !strings.Contains(m[2], "host;") || !strings.HasSuffix(m[2], "x-amz-date;x-amz-security-token;x-amz-target") {
		return "", false
	}
	scope, signed, signature := m[1], m[2], m[3]
	r.Header.Set("Host", r.Host)
	var headers strings.Builder
	for name := range strings.SplitSeq(signed, ";") {
		fmt.Fprintf(&headers, "%s:%s\n", name, r.Header.Get(name))
	}
	canonical = fmt.Sprintf("%s\n%s\n\n%s\n%s\n%x", r.Method, r.URL.Path, &headers, signed, sha256.Sum256(body))
	text := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), scope, sha256.Sum256([]byte(canonical)))
	key := []byte("AWS4" + testSecret)
	for _, part := range append(strings.Split(scope, "/"), text) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(part))
		key = mac.Sum(nil)
	}
	return canonical, fmt.Sprintf("%x", key) == signature
}

func TestKMS(t *testing.T) {
	k, f := startKMS(t), newFolder(t)
	p := keyring.Protection{Kind: keyring.AWSKMS, Name: "alias/keepmq"}
	f.checkContract(p)

	t.Run("the alias and the default region may change", func(t *testing.T) {
		k.change(func() { k.alias = secondARN })
		t.Setenv("AWS_REGION", "us-east-2")
		require.OK(t, f.start())
		if got := f.Protection().Name; got != firstARN {
			t.Errorf("the file names %s", got)
		}
	})
	t.Run("an alias needs a region", func(t *testing.T) {
		t.Setenv("AWS_REGION", "")
		expectError(t, f.protect(p), "AWS_REGION")
	})
	t.Run("a wrong secret does not put the session token into the log", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", "another")
		f.waits("InvalidSignatureException")
		if err := f.start(); strings.Contains(err.Error(), "session-token") {
			t.Error(err)
		}
	})
	t.Run("without credentials nothing is asked", func(t *testing.T) {
		t.Setenv("AWS_SECRET_ACCESS_KEY", "")
		t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
		f.exits("no AWS credentials")
	})
	t.Run("the role of a container", func(t *testing.T) {
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"AccessKeyId":"TESTER","SecretAccessKey":%q,"Token":"role","Expiration":"2999-01-01T00:00:00Z"}`, testSecret)
		}))
		defer agent.Close()
		t.Setenv("AWS_SECRET_ACCESS_KEY", "")
		t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
		t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", agent.URL)
		require.OK(t, f.start())
	})
	k.change(func() { k.disabled = true })
	f.waits("DisabledException")
}

func TestKMSReplica(t *testing.T) {
	k, f := startKMS(t), newFolder(t)
	p := keyring.Protection{Kind: keyring.AWSKMS, Name: "arn:aws:kms:eu-west-1:111122223333:key/mrk-1234"}
	require.OK(t, f.protect(p))
	k.change(func() { k.down = testRegion })
	f.waits("KMSInternalException")

	t.Setenv("AWS_REGION", "us-east-2")
	require.OK(t, f.start())
	require.OK(t, f.protect(p))
	c, err := f.Check(t.Context())
	require.OK(t, err)
	if c.Protection != p || !strings.Contains(c.Warning, "AWS_SESSION_TOKEN has a fixed end") {
		t.Errorf("after a rotation with the replica: %+v", c)
	}
	k.change(func() { k.down = "us-east-2" })
	require.OK(t, f.start())
	k.change(func() { k.disabled = true })
	f.waits("in us-east-2, KMS answers")
}
