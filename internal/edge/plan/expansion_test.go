package plan

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/keepmq/keepmq/internal/base/errs"
)

func TestExpansionIsBounded(t *testing.T) {
	long := strings.Repeat("x", 120_000)
	points := func(first, more string, n int) string {
		return "sources:\n  - name: m\n    points: [" + first + strings.Repeat(","+more, n) + "]\n"
	}
	laughs := "a0: &a0 {k: v}\n"
	for i := range 30 {
		laughs += fmt.Sprintf("a%d: &a%[1]d {<<: [*a%d, *a%[2]d]}\n", i+1, i)
	}
	tags := "%TAG !e! tag:" + long + "\n---\n" + points("1", "!e!a 1", 15_000)
	for name, c := range map[string][2]string{
		"long key":           {points("&p {? "+long+" : 1}", "*p", 19_000), "anchors written out"},
		"long value":         {points("&p {name: "+long+"}", "*p", 19_000), "anchors written out"},
		"long tag":           {points("&p !"+long+" a", "*p", 19_000), "anchors written out"},
		"alias as a key":     {points("{name: &k "+long+"}", "{*k : 1}", 12_000), "anchors written out"},
		"merge key":          {points("&p {? "+long+" : 1}", "{<<: *p}", 12_000), "anchors written out"},
		"doubling merges":    {laughs, "too many keys"},
		"empty merges":       {points("{name: &e ["+strings.Repeat("{},", 20_000)+"]}", "{<<: *e}", 12_000), "too many keys"},
		"tag directive":      {tags, "%TAG"},
		"in a second part":   {clean + "...\n" + tags, "%TAG"},
		"many errors":        {points("&p {"+strings.Repeat("a: 1,", 24)+"}", "*p", 1200), "and 331466 more"},
		"long errors":        {points("&p {"+strings.Repeat("? "+long[:10_000]+" : 1,", 24)+"}", "*p", 7), "and 2198 more"},
		"nothing but levels": {strings.Repeat("[", MaxSize), "depth"},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := Parse(c[0])
		runtime.ReadMemStats(&after)
		if errs.CodeOf(err) != errs.Invalid || !strings.Contains(err.Error(), c[1]) || len(err.Error()) > 5000 {
			t.Errorf("%s: %.6000v, want %q", name, err, c[1])
		}
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 128<<20 {
			t.Errorf("%s: allocated %d MiB", name, allocated>>20)
		}
	}
}

func TestAnchorsFillAWholeConfiguration(t *testing.T) {
	text := "sources:\n  - name: a\n    address: opc.tcp://plc\n    security: none\n    points:\n" +
		"      - &p {name: p, node: 'ns=2;s=" + strings.Repeat("n", 240) + "', unit: bar, scale: 0.1, min: 0, max: 9, deadband: 1}\n"
	for i := 1; i < MaxPoints; i++ {
		text += fmt.Sprintf("      - {<<: *p, name: p%d}\n", i)
	}
	p, err := Parse(text)
	if err != nil || len(p.Sources[0].Points) != MaxPoints {
		t.Error(err)
	}
}
