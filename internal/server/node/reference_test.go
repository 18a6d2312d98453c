package node

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/keepmq/keepmq/internal/base/reftest"
	"github.com/keepmq/keepmq/internal/base/require"
	"github.com/keepmq/keepmq/internal/web/api"
)

func TestReference(t *testing.T) {
	t.Parallel()
	var page reftest.Page
	page.Add("# Metrics",
		"The HTTPS port serves these metrics at `/metrics`, in the format of Prometheus. [Monitoring](../guides/monitoring.md) shows how to scrape them.",
		"## The whole server",
		"A metrics token reads these. No label names a device, topic or organisation, so the number of series does not grow with the fleet.")
	page.Table("Metric", "Type", "Meaning", "Labels")
	for _, n := range numbers {
		kind := "gauge"
		if n.kind == prometheus.CounterValue {
			kind = "counter"
		}
		name, help, label := parseDesc(t, n.desc)
		if label != "" {
			label = reftest.Code(label) + ": " + reftest.Code(n.label...)
		}
		page.Row(reftest.Code(name), kind, reftest.Text(help), label)
	}
	page.Row(reftest.Code(readyMetric.Name), "gauge", reftest.Text(readyMetric.Help), "")
	page.Row(reftest.Code(roleMetric.Name), "gauge", reftest.Text(roleMetric.Help), "`role`")
	page.Row(reftest.Code(buildMetric.Name), "gauge", reftest.Text(buildMetric.Help), "`version`")
	page.Row(reftest.Code(requestMetric.Name), "histogram", reftest.Text(requestMetric.Help), reftest.Code(requestLabels...))
	page.Add("The reason `exhausted` means that a [limit](limits.md) was reached. "+
		"The usual `go_…` and `process_…` metrics describe Go's runtime and the process: memory, processor time and open files.",
		"## One organisation",
		"An API key reads these, for its own organisation. The label is the name of a [limit](limits.md).")
	page.Table("Metric", "Type", "Meaning", "Labels")
	for _, desc := range api.OrgMetrics() {
		name, help, label := parseDesc(t, desc)
		page.Row(reftest.Code(name), "gauge", reftest.Text(help), reftest.Code(strings.Split(label, ",")...))
	}
	page.Check(t, "metrics.md")
}

// parseDesc reads a description from its String method, which is all that it exports.
func parseDesc(t *testing.T, desc *prometheus.Desc) (name, help, labels string) {
	t.Helper()
	match := regexp.MustCompile(`fqName: "(\w+)", help: ("(?:[^"\\]|\\.)+").*variableLabels: \{(.*?)\}`).FindStringSubmatch(desc.String())
	if match == nil {
		t.Fatalf("%s lacks a name or a help text", desc)
	}
	help, err := strconv.Unquote(match[2])
	require.OK(t, err)
	return match[1], help, match[3]
}
