package deviceapi

import (
	"encoding/base64"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/device/presence"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/ota/artifact"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// basic returns the Authorization header of one of the fleet's devices.
func (f fleet) basic(id string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte("pump:"+id+":"+f.tokens[id]))
}

func TestUpdateOverHTTPS(t *testing.T) {
	w := newWorld(t)
	f := w.newFleet("Plant")
	device, base := f.basic("a"), "/ota/"+string(f.org)

	w.expect(device, "GET "+base+"/update/fw?version=1", "", http.StatusOK, `"version":"2"`)
	w.expectRunning(f, "1")
	w.expect(device, "GET "+base+"/files/fw/2", "", http.StatusOK, content(f.org, "2"))
	w.expect(device, "POST "+base+"/update/fw", `{"version":"2"}`, http.StatusBadRequest, "a report needs")
	w.expect(device, "POST "+base+"/update/fw", `{"version":"2","status":"success"}`, http.StatusNoContent, "")
	w.expect(device, "GET "+base+"/update/fw?version=2", "", http.StatusNoContent, "")
	w.expect(device, "GET "+base+"/update/fw/file?version=2", "", http.StatusNotModified, "")
	w.expectRunning(f, "2")
}

func TestUpdateOverHawkBit(t *testing.T) {
	w := newWorld(t)
	f := w.newFleet("Plant")
	device, base := "TargetToken "+f.tokens["a"], "/hawkbit/"+string(f.org)+"/controller/v1/pump-a"

	poll := w.expect(device, "GET "+base, "", http.StatusOK, "deploymentBase")
	action := regexp.MustCompile(`/deploymentBase/\d+`).FindString(poll.Body.String())
	w.expect(device, "GET "+base+action, "", http.StatusOK, base+"/softwaremodules/fw/artifacts/2")

	neighbour := "/hawkbit/" + string(f.org) + "/controller/v1/pump-b"
	w.expect("TargetToken "+f.tokens["b"], "GET "+neighbour+action, "", http.StatusNotFound, "")
	w.expect(device, "GET "+neighbour, "", http.StatusUnauthorized, "")

	w.expect(device, "GET "+base+"/softwaremodules/fw/artifacts/2", "", http.StatusOK, content(f.org, "2"))
	w.expect(device, "POST "+base+action+"/feedback", `{"status":{"execution":"closed","result":{"finished":"success"}}}`, http.StatusOK, "")
	w.expect(device, "GET "+base, "", http.StatusOK, "installedBase")
	w.expectRunning(f, "2")
}

func TestDeviceGetsOnlyWhatItIsOffered(t *testing.T) {
	w := newWorld(t)
	f, other := w.newFleet("Plant"), w.newFleet("Other")
	base := "GET /ota/" + string(f.org)
	w.expect(f.basic("a"), base+"/update/fw?version=1", "", http.StatusOK, `"version":"2"`)

	w.expect(f.basic("b"), base+"/update/fw?version=1", "", http.StatusNoContent, "")
	w.expect(f.basic("b"), base+"/files/fw/2", "", http.StatusForbidden, "")
	w.expect(f.basic("a"), base+"/files/fw/1", "", http.StatusForbidden, "")
	w.expect(other.basic("a"), base+"/files/fw/2", "", http.StatusUnauthorized, "")
	anonymous := w.expect("", base+"/files/fw/2", "", http.StatusUnauthorized, "send a download token")
	if anonymous.Header().Get("WWW-Authenticate") == "" {
		t.Error("clients that send credentials only when asked are not asked")
	}

	require.OK(t, w.registry.Devices.DeleteDevice(t.Context(), w.admin, f.org, "pump", "a"))
	w.expect(f.basic("a"), base+"/files/fw/2", "", http.StatusUnauthorized, "")
}

func TestRefusalDoesNotTellWhichDevicesExist(t *testing.T) {
	w := newWorld(t)
	f := w.newFleet("Plant")
	base := "GET /hawkbit/" + string(f.org) + "/controller/v1/"
	known := w.expect("TargetToken wrong-token", base+"a", "", http.StatusUnauthorized, "")
	w.expect("TargetToken wrong-token", base+"nobody", "", http.StatusUnauthorized, known.Body.String())
}

func TestDownloadToken(t *testing.T) {
	w := newWorld(t)
	f, other := w.newFleet("Plant"), w.newFleet("Other")
	created, token, err := w.Artifacts.CreateToken(t.Context(), w.admin, f.org, artifact.TokenTerms{Names: "fw@1"})
	require.OK(t, err)
	bearer, base := "Bearer "+token.Reveal(), "GET /ota/"+string(f.org)

	w.expect(bearer, base+"/files/fw/1", "", http.StatusOK, content(f.org, "1"))
	w.expect(bearer, base+"/files/fw/2", "", http.StatusForbidden, "")
	w.expect(bearer, base+"/update/fw", "", http.StatusForbidden, "a device's own token")
	w.expect(bearer, "GET /ota/"+string(other.org)+"/files/fw/1", "", http.StatusUnauthorized, "")

	require.OK(t, w.Artifacts.DeleteToken(t.Context(), w.admin, f.org, created.ID))
	w.expect(bearer, base+"/files/fw/1", "", http.StatusUnauthorized, "")
}

// seen returns the ids of the devices that meet a condition on last_seen, once presence has written.
func (w *world) seen(f fleet) string {
	w.t.Helper()
	ctx := iam.ForOrg(w.t.Context(), f.org)
	require.OK(w.t, w.Presence.Write(ctx))
	var ids []string
	require.OK(w.t, w.Presence.DB.View(ctx, func(tx *store.Tx) error {
		selection, err := w.registry.Devices.WholeOrg(f.org).Select(ctx, tx, selector.Selector{Where: `last_seen > "1d ago"`})
		if err != nil {
			return err
		}
		batch, err := selection.Next(ctx, tx, records.DeviceName{}, 10)
		for _, d := range batch.Devices {
			ids = append(ids, d.ID)
		}
		return err
	}))
	return strings.Join(ids, " ")
}

func TestRequestForUpdatesCountsAsSeen(t *testing.T) {
	w := newWorld(t)
	f := w.newFleet("Plant")
	plain, hawkBit := "GET /ota/"+string(f.org), "GET /hawkbit/"+string(f.org)+"/controller/v1/"
	expectSeen := func(want string) {
		t.Helper()
		if got := w.seen(f); got != want {
			t.Fatalf("%q were seen, want %q", got, want)
		}
	}
	_, download, err := w.Artifacts.CreateToken(t.Context(), w.admin, f.org, artifact.TokenTerms{Names: "fw@1"})
	require.OK(t, err)
	w.expect("Bearer "+download.Reveal(), plain+"/files/fw/1", "", http.StatusOK, "")
	w.expect("TargetToken wrong-token", hawkBit+"a", "", http.StatusUnauthorized, "")
	expectSeen("")

	w.expect(f.basic("b"), plain+"/update/fw?version=1", "", http.StatusNoContent, "")
	expectSeen("b")
	w.expect("TargetToken "+f.tokens["a"], hawkBit+"a", "", http.StatusOK, "")
	expectSeen("a b")

	_, _, err = w.registry.Devices.CreateDevice(t.Context(), w.admin, records.Device{Org: f.org, Type: "pump", ID: "c"})
	require.OK(t, err)
	_, shared, err := w.Artifacts.CreateToken(t.Context(), w.admin, f.org, artifact.TokenTerms{Gateway: true})
	require.OK(t, err)
	w.expect("GatewayToken "+shared.Reveal(), hawkBit+"c", "", http.StatusOK, "")
	expectSeen("a b c")

	connections, err := w.Presence.Count(t.Context(), w.admin, f.org, presence.Filter{})
	require.OK(t, err)
	if connections != 0 {
		t.Errorf("presence has %d connections", connections)
	}
}
