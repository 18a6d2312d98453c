package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"time"
)

const victoriaName = "VictoriaMetrics"

// victoria takes the line protocol of InfluxDB over plain HTTP. It acknowledges before it has written.
type victoria struct{ address string }

func withVictoria(ctx context.Context, r *Result) error {
	dir, remove, err := tempDir(victoriaName)
	if err != nil {
		return err
	}
	defer remove()
	v := victoria{"127.0.0.1:18428"}
	p, err := launch(exec.Command("victoria-metrics", "-storageDataPath", filepath.Join(dir, "data"), "-httpListenAddr", v.address, "-retentionPeriod", "2y", "-search.disableCache"))
	if err != nil {
		return err
	}
	defer p.stop()
	if err := p.await(ctx, func(ctx context.Context) error { return v.call(ctx, "/health", nil, nil) }); err != nil {
		return err
	}
	return measureHistory(ctx, r, victoriaName, v, p, filepath.Join(dir, "data"))
}

func (v victoria) call(ctx context.Context, path string, body []byte, out any) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+v.address+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("%s: %s: %s", path, answer.Status, text)
	}
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(text, out)
}

func (v victoria) send(ctx context.Context, events []event) error {
	var b []byte
	for _, e := range events {
		b = fmt.Appendf(e.appendFields(fmt.Appendf(b, "m,device=d%d ", e.device), "c", "="), " %d\n", e.at)
	}
	return v.call(ctx, "/write?precision=ms", b, nil)
}

func (v victoria) settle(ctx context.Context, _ event) error {
	if err := v.call(ctx, "/internal/force_flush", nil, nil); err != nil {
		return err
	}
	return v.call(ctx, "/internal/force_merge", nil, nil)
}

func (v victoria) hours(ctx context.Context, device int) (int, error) {
	var out struct {
		Data struct {
			Result [1]struct{ Values []json.RawMessage }
		}
	}
	now := time.Now().Unix()
	err := v.call(ctx, fmt.Sprintf(`/api/v1/query_range?query=avg_over_time(m_c0{device="d%d"}[1h])&step=3600&start=%d&end=%d`, device, now-yearMinutes*60, now), nil, &out)
	return len(out.Data.Result[0].Values), err
}
