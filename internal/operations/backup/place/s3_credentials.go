package place

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strings"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/keepmq/keepmq/internal/base/errs"
)

// The values of Access.Role that name the role of the process that opens the place. Their
// details come from its environment, so that no request can make a server read a file or
// send its token elsewhere. One kind never falls back to another.
const (
	RoleInstance    = "instance"
	RoleContainer   = "container"
	RoleWebIdentity = "web-identity"
)

// RoleOfEnvironment returns the kind of role that this process's environment asks for, or "".
// That is never RoleInstance: the metadata service is contacted only on request.
func RoleOfEnvironment() string {
	switch {
	case os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE") != "":
		return RoleWebIdentity
	case os.Getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "", os.Getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "":
		return RoleContainer
	}
	return ""
}

// s3Credentials returns the keys for a bucket. Those of a role are fetched at their first
// use, and renewed before they expire.
func s3Credentials(a Access, dial dialFunc) (*credentials.Credentials, error) {
	var provider credentials.Provider
	var err error
	switch {
	case a.Role == RoleInstance || a.Role == RoleContainer:
		provider, err = machineRole(a.Role, dial)
	case a.Role == RoleWebIdentity:
		provider, err = webIdentity(a, dial)
	case a.Role != "" && !strings.HasPrefix(a.Role, "arn:"):
		err = errs.E(errs.Invalid, "the role must be instance, container, web-identity or an ARN")
	case a.AccessKey == "" || a.SecretKey == "":
		err = errs.E(errs.Invalid, "S3 needs credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or give --aws-role instance, container or web-identity")
	case a.Role != "":
		provider, err = assumedRole(a, dial)
	default:
		return credentials.NewStaticV4(a.AccessKey, a.SecretKey, a.SessionToken), nil
	}
	if err != nil {
		return nil, err
	}
	return credentials.New(namedRole{provider, a.Role}), nil
}

// RoleCredentials fetches the keys of this process's own role at Amazon, for other services than S3.
func RoleCredentials(ctx context.Context, role, region string) (credentials.Value, error) {
	dial := func(_ context.Context, network, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	keys, err := s3Credentials(Access{Role: role, Region: region}, dial)
	if err != nil {
		return credentials.Value{}, err
	}
	return keys.GetWithContext(&credentials.CredContext{})
}

// A namedRole says in its errors which role failed.
type namedRole struct {
	credentials.Provider
	name string
}

func (r namedRole) RetrieveWithCredContext(c *credentials.CredContext) (credentials.Value, error) {
	keys, err := r.Provider.RetrieveWithCredContext(c)
	if err != nil {
		return keys, fmt.Errorf("get the credentials of role %s: %w", r.name, err)
	}
	if keys.AccessKeyID == "" || keys.SecretAccessKey == "" { // the client would go on anonymously
		return keys, fmt.Errorf("get the credentials of role %s: the answer has no keys", r.name)
	}
	return keys, nil
}

// machineRole asks the metadata service of EC2, or the agent of ECS or EKS Pod Identity.
func machineRole(kind string, dial dialFunc) (credentials.Provider, error) {
	// The library chooses by the environment, so that has to agree with kind.
	offered := cmp.Or(RoleOfEnvironment(), RoleInstance)
	switch {
	case offered == RoleInstance && kind == RoleContainer:
		return nil, errs.E(errs.Invalid, "role container needs AWS_CONTAINER_CREDENTIALS_RELATIVE_URI or AWS_CONTAINER_CREDENTIALS_FULL_URI in the process that connects")
	case offered != kind:
		return nil, errs.E(errs.Invalid, "the process that connects is set up for another role; give --aws-role %s", offered)
	case kind == RoleInstance && strings.EqualFold(os.Getenv("AWS_EC2_METADATA_DISABLED"), "true"):
		return nil, errs.E(errs.Invalid, "AWS_EC2_METADATA_DISABLED forbids role instance")
	}
	direct := &http.Transport{DialContext: dial, DisableKeepAlives: true} // no proxy may see the keys
	role := &credentials.IAM{Client: &http.Client{Transport: direct, Timeout: dialTime}}
	if kind == RoleInstance {
		role.Endpoint = strings.TrimSuffix(os.Getenv("AWS_EC2_METADATA_SERVICE_ENDPOINT"), "/")
	}
	return role, nil
}

// webIdentity trades a token, which is read anew each time, for the keys of a role.
func webIdentity(a Access, dial dialFunc) (credentials.Provider, error) {
	file, arn := os.Getenv("AWS_WEB_IDENTITY_TOKEN_FILE"), os.Getenv("AWS_ROLE_ARN")
	if file == "" || arn == "" {
		return nil, errs.E(errs.Invalid, "role web-identity needs AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN in the process that connects")
	}
	named := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_STS"), os.Getenv("AWS_ENDPOINT_URL"))
	if named == "" && !isAmazon(a.Endpoint) {
		return nil, errs.E(errs.Invalid, "role web-identity needs AWS_ENDPOINT_URL_STS in the process that connects, because the bucket is not at Amazon")
	}
	endpoint, err := stsEndpoint(named, a.Region)
	if err != nil {
		return nil, err
	}
	var ca []byte
	if name := os.Getenv("AWS_CA_BUNDLE"); name != "" {
		ca, err = os.ReadFile(name) //nolint:gosec // the operator names it
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
	}
	client, err := stsClient(string(ca), dial)
	if err != nil {
		return nil, err
	}
	token := func() (*credentials.WebIdentityToken, error) {
		text, err := os.ReadFile(file) //nolint:gosec // the operator names it
		return &credentials.WebIdentityToken{Token: strings.TrimSpace(string(text))}, err
	}
	return &credentials.STSWebIdentity{Client: client, STSEndpoint: endpoint, RoleARN: arn, GetWebIDTokenExpiry: token}, nil
}

// assumedRole exchanges the keys in the Access for those of a role. Services other than Amazon's do that at their S3 endpoint.
func assumedRole(a Access, dial dialFunc) (credentials.Provider, error) {
	named := os.Getenv("AWS_ENDPOINT_URL_STS")
	if named == "" && !isAmazon(a.Endpoint) {
		named = a.Endpoint
	}
	endpoint, err := stsEndpoint(named, a.Region)
	if err != nil {
		return nil, err
	}
	client, err := stsClient(a.CA, dial)
	if err != nil {
		return nil, err
	}
	options := credentials.STSAssumeRoleOptions{AccessKey: a.AccessKey, SecretKey: a.SecretKey, SessionToken: a.SessionToken,
		Location: cmp.Or(a.Region, "us-east-1"), RoleARN: a.Role, RoleSessionName: "keepmq-backup"}
	return &credentials.STSAssumeRole{Client: client, STSEndpoint: endpoint, Options: options}, nil
}

var (
	amazonEndpoint = regexp.MustCompile(`^https://[a-z0-9.-]+\.amazonaws\.com(\.cn)?(:443)?/?$`)
	regionName     = regexp.MustCompile(`^[a-z]{2}(-[a-z]+)+-[0-9]+$`)
)

func isAmazon(endpoint string) bool { return endpoint == "" || amazonEndpoint.MatchString(endpoint) }

// stsEndpoint returns the named token service, or else Amazon's in a region.
func stsEndpoint(named, region string) (string, error) {
	switch {
	case strings.HasPrefix(named, "https://"):
		return named, nil
	case named != "":
		return "", errs.E(errs.Invalid, "the STS endpoint must start with https://")
	case region == "":
		return credentials.DefaultSTSRoleEndpoint, nil
	case !regionName.MatchString(region):
		return "", errs.E(errs.Invalid, "AWS_REGION must be a region such as eu-west-1")
	case strings.HasPrefix(region, "cn-"):
		return "https://sts." + region + ".amazonaws.com.cn", nil
	}
	return "https://sts." + region + ".amazonaws.com", nil
}

func stsClient(ca string, dial dialFunc) (*http.Client, error) {
	transport, err := newTransport(ca, dial)
	if err != nil {
		return nil, err
	}
	transport.DisableKeepAlives = true // it is used about once an hour
	noRedirect := func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &http.Client{Transport: transport, Timeout: 2 * dialTime, CheckRedirect: noRedirect}, nil
}
