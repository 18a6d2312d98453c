package manual

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/testtool"
	"github.com/keepmq/keepmq/internal/iam/loginservice/logintest"
)

// withLoginService starts a server, and a service that stands in for auth.example.com.
func (r *reader) withLoginService() {
	service := logintest.New(r.T)
	service.Answer(`{"result": "allow", "acl": [{"permission": "allow", "action": "publish", "topic": "site/${username}/data"}]}`)
	r.save("auth.crt", service.CA())
	r.trust("auth.crt")
	r.standIn("https://auth.example.com", service.URL)
	r.save("keepmq.yaml", "routes: {allow: [127.0.0.1/32]}\n")
	r.serve("keepmq serve --config keepmq.yaml")
	r.signIn()
}

func TestEMQX(t *testing.T) {
	testtool.Need(t, "mosquitto_pub")
	r := newReader(t)
	r.withLoginService()
	r.follow("docs/guides/emqx.md")
}

func TestLoginService(t *testing.T) {
	r := newReader(t)
	r.withLoginService()
	r.run("keepmq org create Plant --profile plain")
	r.env = append(r.env, "KEEPMQ_ORG=Plant")
	r.follow("docs/guides/login-service.md")
}
