package loginservice_test

import (
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/pki/ca"
)

func TestCertificateDoesNotTakeAClientsName(t *testing.T) {
	for name, x := range map[string]struct {
		authority authorities.ClientAuthority
		kind      string
	}{
		"user":   {authorities.ClientAuthority{Identity: ca.IdentityCommonName, RegisterUsers: true, Most: 5}, "user:plant1:"},
		"device": {authorities.ClientAuthority{Identity: ca.IdentityCommonName, Types: []string{"box"}, Most: 5}, "device:plant1:box:"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			f.NewType(t, plant, "box", records.ClassDevice)
			factory := iamtest.NewFactory(t, f.World)
			factory.AddTo(plant, x.authority)
			client := f.logsIn("pump")
			f.refused(iamtest.Showing(factory.Named("pump")), errs.Unauthenticated, "a client of the login service")
			require.Value(f.Verifier.Renew(t.Context(), client.Ref()))
			f.logsIn("pump")
			f.SignsIn(t, iamtest.Showing(factory.Named("valve")), x.kind+"valve")
		})
	}
}
