package keyservice

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"os"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/operations/backup/place"
)

// kmsData is the request and the answer of KMS's Encrypt and Decrypt.
type kmsData struct {
	KeyID             string            `json:"KeyId"`
	Key               []byte            `json:"Plaintext,omitempty"`
	CiphertextBlob    []byte            `json:",omitempty"`
	EncryptionContext map[string]string `json:",omitempty"`
}

var regionName = regexp.MustCompile(`^[a-z]{2,4}(-[a-z]+)+-\d+$`)

// kmsWrap also returns the key's ARN. An alias may point to another key by the next start.
func kmsWrap(ctx context.Context, name string, key []byte) (wrapped []byte, arn string, err error) {
	out, err := callKMS(ctx, "Encrypt", kmsData{KeyID: name, Key: key})
	return out.CiphertextBlob, out.KeyID, err
}

func kmsUnwrap(ctx context.Context, arn string, wrapped []byte) ([]byte, error) {
	out, err := callKMS(ctx, "Decrypt", kmsData{KeyID: arn, CiphertextBlob: wrapped})
	return out.Key, err
}

// multiRegionARN matches the ARN of a key whose replicas differ from it only in their region.
var multiRegionARN = regexp.MustCompile(`^(arn:[\w-]+:kms:)([\w-]+)(:\d+:key/mrk-\w+)$`)

func ownRegion() string { return cmp.Or(os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION")) }

// callKMS asks for the replica of a multi-Region key in the process's own region first, and then for the named key.
func callKMS(ctx context.Context, action string, in kmsData) (kmsData, error) {
	arn, region := multiRegionARN.FindStringSubmatch(in.KeyID), ownRegion()
	if arn == nil || arn[2] == region || !regionName.MatchString(region) {
		return callRegion(ctx, action, in)
	}
	replica := in
	replica.KeyID = arn[1] + region + arn[3]
	half, cancel := context.WithTimeout(ctx, timeout/2) // a silent region must leave time for the other
	defer cancel()
	out, replicaErr := callRegion(half, action, replica)
	if replicaErr == nil {
		out.KeyID = in.KeyID // so that nodes in all regions store one name
		return out, nil
	}
	out, err := callRegion(ctx, action, in)
	if err != nil {
		return out, errs.E(errs.CodeOf(err), "in %s, %v; in %s, %v", region, replicaErr, arn[2], err)
	}
	return out, nil
}

func callRegion(ctx context.Context, action string, in kmsData) (kmsData, error) {
	region, err := kmsRegion(in.KeyID)
	if err != nil {
		return kmsData{}, err
	}
	keys, err := awsCredentials(ctx, region)
	if err != nil {
		return kmsData{}, err
	}
	in.EncryptionContext = map[string]string{"purpose": purpose}
	request, _ := json.Marshal(in) // plain data
	defer clear(request)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, kmsEndpoint(region)+"/", bytes.NewReader(request))
	if err != nil {
		return kmsData{}, errs.E(errs.Invalid, "AWS_ENDPOINT_URL_KMS must be a URL such as https://kms.eu-west-1.amazonaws.com")
	}
	sum := sha256.Sum256(request)
	req.Header.Set("Content-Type", "application/x-amz-json-1.1")
	req.Header.Set("X-Amz-Target", "TrentService."+action)
	req.Header.Set("X-Amz-Content-Sha256", hex.EncodeToString(sum[:]))
	req = signer.SignV4WithServiceType(*req, keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken, region, "kms")
	status, body, err := send(req, "AWS_CA_BUNDLE", noRedirect)
	if err != nil {
		return kmsData{}, err
	}
	defer clear(body)
	var answer struct {
		kmsData
		Type    string `json:"__type"`
		Message string
	}
	err = json.Unmarshal(body, &answer)
	if status == http.StatusOK && err == nil && answer.KeyID != "" {
		return answer.kmsData, nil
	}
	// The message about a wrong signature goes on to quote the request, with its session token.
	message, _, _ := strings.Cut(answer.Message, "\n")
	return kmsData{}, errs.E(errs.Unavailable, "KMS answers kms:%s with %d %.400q", action, status, strings.TrimSpace(answer.Type+" "+message))
}

// kmsRegion prefers the region in an ARN: only that region knows the ARN.
func kmsRegion(name string) (string, error) {
	region := ownRegion()
	if parts := strings.Split(name, ":"); len(parts) >= 6 && parts[0] == "arn" {
		region = parts[3]
	}
	if !regionName.MatchString(region) {
		return "", errs.E(errs.Invalid, "the region is not known; name the key by its ARN, or set AWS_REGION in the server's environment")
	}
	return region, nil
}

func kmsEndpoint(region string) string {
	if named := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_KMS"), os.Getenv("AWS_ENDPOINT_URL")); named != "" {
		return strings.TrimRight(named, "/")
	}
	if strings.HasPrefix(region, "cn-") {
		return "https://kms." + region + ".amazonaws.com.cn"
	}
	return "https://kms." + region + ".amazonaws.com"
}

// staticCredentials returns the keys in the environment, and whether they are the ones to use.
func staticCredentials() (credentials.Value, bool) {
	keys := credentials.Value{
		AccessKeyID:     os.Getenv("AWS_ACCESS_KEY_ID"),
		SecretAccessKey: os.Getenv("AWS_SECRET_ACCESS_KEY"),
		SessionToken:    os.Getenv("AWS_SESSION_TOKEN"),
	}
	return keys, os.Getenv("KEEPMQ_KMS_ROLE") == "" && keys.AccessKeyID != "" && keys.SecretAccessKey != ""
}

// awsCredentials asks the metadata service of EC2 only if the operator says so.
func awsCredentials(ctx context.Context, region string) (credentials.Value, error) {
	if keys, static := staticCredentials(); static {
		return keys, nil
	}
	role := cmp.Or(os.Getenv("KEEPMQ_KMS_ROLE"), place.RoleOfEnvironment())
	if role != place.RoleInstance && role != place.RoleContainer && role != place.RoleWebIdentity {
		return credentials.Value{}, errs.E(errs.Invalid,
			"the process has no AWS credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or KEEPMQ_KMS_ROLE=instance for the role of its EC2 instance")
	}
	return place.RoleCredentials(ctx, role, region)
}
