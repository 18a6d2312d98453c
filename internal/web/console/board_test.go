package console

import (
	"strings"
	"testing"
)

func TestOnlyTheTileServerIsAllowed(t *testing.T) {
	if got := (Tiles{}).allowedIn(policy); got != policy {
		t.Errorf("without a tile server the policy is %s", got)
	}
	got := Tiles{URL: "https://tiles.example.com:8443/{z}/{x}/{y}.png?key=1"}.allowedIn(policy)
	if strings.Replace(got, "img-src https://tiles.example.com:8443 ", "img-src ", 1) != policy || got == policy {
		t.Errorf("with one it is %s", got)
	}
}
