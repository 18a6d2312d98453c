package oauth

import (
	"testing"
	"time"
)

func TestATakenCodeKeepsItsRequest(t *testing.T) {
	waiting := requests{all: map[string]*request{}, from: map[string]int{}}
	now := time.Now()
	first := &request{ends: now.Add(time.Minute), address: "192.0.2.1"}
	second := &request{ends: now.Add(time.Minute), address: "192.0.2.2"}
	if !waiting.add(first, now, "user A", "device 1") {
		t.Fatal("the first request is refused")
	}
	if waiting.add(second, now, "user A", "device 2") || waiting.all["user A"] != first || waiting.has("device 2") {
		t.Error("a second request has taken the code of the first")
	}
}
