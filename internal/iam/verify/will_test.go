package verify_test

import (
	"testing"
	"time"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/iamtest"
)

func TestWillOutlastsATokenThatIsPhasedOut(t *testing.T) {
	for _, who := range []string{"device", "application", "plain user", "certificate, token"} {
		s, ctx := iamtest.NewScene(t), t.Context()
		g, err := s.Verifier.Verify(ctx, s.Good()[who].C)
		require.OK(t, err)
		_, err = s.Credentials.RotateToken(ctx, s.Admin, g.Principal(), credentials.Rotation{Overlap: time.Hour})
		require.OK(t, err)
		s.Clock.Move(time.Hour + time.Second)
		iamtest.WantCode(t, iamtest.Second(s.Verifier.Renew(ctx, g.Ref())), errs.Unauthenticated)
		require.OK(t, s.PublishesWill(t, g))

		_, err = s.Credentials.RotateToken(ctx, s.Admin, g.Principal(), credentials.Rotation{})
		require.OK(t, err)
		iamtest.WantCode(t, s.PublishesWill(t, g), errs.Unauthenticated)
	}
}
