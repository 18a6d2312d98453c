package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"time"
)

const victoriaName = "VictoriaMetrics"

// victoria takes the line protocol of InfluxDB over plain HTTP. It acknowledges before it has written.
type victoria struct {
	address string
	proc    *process
	dir     string // of its data
}

// withVictoria calls use with a fresh VictoriaMetrics.
func withVictoria(ctx context.Context, use func(victoria) error) error {
	dir, remove, err := tempDir(victoriaName)
	if err != nil {
		return err
	}
	defer remove()
	port, err := freePort()
	if err != nil {
		return err
	}
	v := victoria{address: fmt.Sprint("127.0.0.1:", port), dir: filepath.Join(dir, "data")}
	v.proc, err = launch(exec.Command("victoria-metrics", "-storageDataPath", v.dir, "-httpListenAddr", v.address, "-retentionPeriod", "2y", "-search.disableCache"))
	if err != nil {
		return err
	}
	defer v.proc.stop()
	if err := v.proc.await(ctx, func(ctx context.Context) error { return v.call(ctx, "/health", nil, nil) }); err != nil {
		return err
	}
	return use(v)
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
	return v.write(ctx, b)
}

func (v victoria) write(ctx context.Context, lines []byte) error {
	return v.call(ctx, "/write?precision=ms", lines, nil)
}

// flush makes what was written visible to queries.
func (v victoria) flush(ctx context.Context) error {
	return v.call(ctx, "/internal/force_flush", nil, nil)
}

// countEvents returns how many readings the first sensor's first field has.
func (v victoria) countEvents(ctx context.Context) (int64, error) {
	var series struct{ Timestamps []int64 }
	err := v.call(ctx, `/api/v1/export?match=m_`+sensorFields[0]+`{device="d0"}`, nil, &series)
	return int64(len(series.Timestamps)), err
}

func (v victoria) settle(ctx context.Context, _ event) error {
	if err := v.flush(ctx); err != nil {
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

func (v victoria) query(ctx context.Context, form url.Values, out any) error {
	return v.call(ctx, "/api/v1/query?"+form.Encode(), nil, out)
}
