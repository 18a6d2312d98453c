package node

import (
	"context"
	"log/slog"
	"math"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	parts "github.com/keepmq/keepmq/internal/base/health"
	"github.com/keepmq/keepmq/internal/broker"
	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/integration/route/delivery"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/storage/engine"
)

// codes are the names of errs.Code in metrics.
var codes = [8]string{"internal", "invalid", "unauthenticated", "denied", "not_found", "conflict", "exhausted", "unavailable"}

var qualities = [3]string{"0", "1", "2"}

// A number is one metric. Its label, if it has one, has few values that are known
// beforehand: never a device, a client or an organisation.
type number struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	label []string // values of the label; nil: there is none
	read  func(moment) []uint64
}

// A moment is what is counted, read once for each request.
type moment struct {
	broker  broker.Snapshot
	engine  engine.Stats
	cluster health.Cluster
	routes  delivery.Totals
	shed    uint64 // HTTP requests over the budget

	replicaLogins uint64

	trouble     []parts.Report // of all processes
	freeBytes   []uint64       // one number, or none if it is not known
	lastBackup  []uint64       // likewise
	mailResults []uint64

	// certificates is nil while they cannot be counted: then there are no numbers.
	certificates *certificates.CertificateTotals
}

func describe(name, help, label string, kind prometheus.ValueType, values []string, read func(moment) []uint64) number {
	var labels []string
	if label != "" {
		labels = []string{label}
	}
	return number{prometheus.NewDesc("keepmq_"+name, help, labels, nil), kind, values, read}
}

// gauge and counter are numbers without a label, counters one with it.
func gauge(name, help string, read func(moment) int64) number {
	return describe(name, help, "", prometheus.GaugeValue, nil, func(m moment) []uint64 { return []uint64{uint64(max(read(m), 0))} })
}

func counter(name, help string, read func(moment) uint64) number {
	return describe(name, help, "", prometheus.CounterValue, nil, func(m moment) []uint64 { return []uint64{read(m)} })
}

func counters(name, help, label string, values []string, read func(moment) []uint64) number {
	return describe(name, help, label, prometheus.CounterValue, values, read)
}

// The metrics that are not read from a moment. TestReference lists each of them.
var (
	buildMetric   = prometheus.GaugeOpts{Name: "keepmq_build_info", Help: "1, with the version."}
	readyMetric   = prometheus.GaugeOpts{Name: "keepmq_ready", Help: "1 while the server is ready."}
	roleMetric    = prometheus.GaugeOpts{Name: "keepmq_role_up", Help: "With separate roles, 1 while the role is linked to identity."}
	requestMetric = prometheus.HistogramOpts{
		Name:    "keepmq_api_request_duration_seconds",
		Help:    "How long requests to the API took, by method and status.",
		Buckets: []float64{.001, .005, .02, .1, .5, 2, 10},
	}
	requestLabels = []string{"method", "code"}
)

// numbers are the other metrics of our own. Their help texts are also those of docs/reference/metrics.md.
var numbers = []number{
	gauge("connections", "Open TLS connections of the MQTT port.", func(m moment) int64 { return m.broker.Open }),
	gauge("clients", "MQTT clients that are connected.", func(m moment) int64 { return m.broker.Connected }),
	gauge("connections_pending", "Connections that have not yet completed CONNECT.", func(m moment) int64 { return m.broker.Door.Pending }),
	counter("connections_total", "Incoming connections.", func(m moment) uint64 { return m.broker.Accepted }),
	counters("connections_refused_total", "Connections that were closed before CONNECT.", "reason",
		[]string{"full", "address", "evicted", "timeout", "busy", "handshake", "protocol"}, func(m moment) []uint64 {
			d := m.broker.Door
			return []uint64{d.RefusedFull, d.RefusedAddress, d.Evicted, d.QueueTimeout, d.Busy, m.broker.HandshakeFailed, m.broker.NotMQTT}
		}),
	counter("http_requests_shed_total", "HTTP requests that were refused because too many were in progress.", func(m moment) uint64 { return m.shed }),
	counter("connects_total", "Accepted MQTT connections.", func(m moment) uint64 { return m.broker.Connects }),
	counters("connects_refused_total", "Clients that were refused.", "reason", codes[:], func(m moment) []uint64 { return m.broker.Refused[:] }),
	counter("takeovers_total", "Connections that ended because the same client reconnected.", func(m moment) uint64 { return m.broker.Takeovers }),
	counters("messages_received_total", "Messages from clients.", "qos", qualities[:], func(m moment) []uint64 { return m.broker.MessagesIn[:] }),
	counters("messages_sent_total", "Messages to clients.", "qos", qualities[:], func(m moment) []uint64 { return m.broker.MessagesOut[:] }),
	counter("received_bytes_total", "Bytes of MQTT from clients.", func(m moment) uint64 { return m.broker.BytesIn }),
	counter("sent_bytes_total", "Bytes of MQTT to clients.", func(m moment) uint64 { return m.broker.BytesOut }),
	counters("publishes_refused_total", "Messages that were refused.", "reason", codes[:], func(m moment) []uint64 { return m.broker.PublishRefused[:] }),
	counters("events_invalid_total", "Events that do not fit the schema of their device type.", "outcome", []string{"reported", "refused"},
		func(m moment) []uint64 { return m.broker.InvalidEvents[:] }),
	counter("subscribes_refused_total", "Topic filters that were refused.", func(m moment) uint64 { return m.broker.SubscribeRefused }),
	counters("messages_dropped_total", "Messages not delivered to a subscriber: QoS 0 to a slow reader, too large, forbidden or expired.", "reason",
		[]string{"slow", "large", "denied", "expired"}, func(m moment) []uint64 {
			return []uint64{m.broker.DroppedSlow, m.broker.DroppedLarge, m.broker.DroppedDenied, m.broker.DroppedExpired}
		}),
	counter("wills_total", "Wills that were published.", func(m moment) uint64 { return m.broker.Wills }),
	gauge("sessions", "Sessions, connected or persistent.", func(m moment) int64 { return m.engine.Sessions }),
	gauge("sessions_persistent", "Persistent sessions.", func(m moment) int64 { return m.engine.Persistent }),
	gauge("subscriptions", "Subscriptions.", func(m moment) int64 { return m.engine.Subscriptions }),
	gauge("queued_messages", "Queued messages, counted once per client.", func(m moment) int64 { return m.engine.Queued }),
	gauge("queued_bytes", "Bytes of queued messages.", func(m moment) int64 { return m.engine.QueuedBytes }),
	gauge("retained_messages", "Retained messages.", func(m moment) int64 { return m.engine.Retained }),
	gauge("retained_bytes", "Bytes of retained messages.", func(m moment) int64 { return m.engine.RetainedBytes }),
	describe("device_certificates", "Devices by the state of their newest certificate: valid, overdue for renewal, or expired.", "state", prometheus.GaugeValue,
		[]string{"good", "late", "ended"}, func(m moment) []uint64 {
			if m.certificates == nil {
				return nil
			}
			c := *m.certificates
			return []uint64{uint64(c.Good - c.Late), uint64(c.Late), uint64(c.Ended)}
		}),
	counters("certificate_renewals_total", "Renewals of devices' certificates.", "result", []string{"done", "refused"}, func(m moment) []uint64 {
		if m.certificates == nil {
			return nil
		}
		return []uint64{uint64(m.certificates.Renewed), uint64(m.certificates.Refused)}
	}),
	describe("routes", "Routes, actions and connectors by their state.", "state", prometheus.GaugeValue, delivery.States, func(m moment) []uint64 {
		var counts []uint64
		for _, state := range delivery.States {
			counts = append(counts, uint64(m.routes.States[state]))
		}
		return counts
	}),
	gauge("route_lag_messages", "Messages that wait in the backlogs of routes.", func(m moment) int64 { return m.routes.Lag }),
	gauge("route_overflow_messages", "Messages that the present routes have dropped from full backlogs.", func(m moment) int64 { return m.routes.DroppedFull }),
	counters("route_messages_total", "Messages that routes have handled.", "result",
		[]string{"delivered", "filtered", "rejected", "expired", "dropped_qos0", "dropped_failed", "dropped_unread", "dropped_rewound"},
		func(m moment) []uint64 {
			c := m.routes.Counts
			return []uint64{c.Delivered, c.Filtered, c.Rejected, c.Expired, c.DroppedQoS0, c.DroppedFailed, c.DroppedUnread, c.DroppedRewound}
		}),
	gauge("cluster_nodes", "Storing nodes of the cluster; 0 on a single server.", func(m moment) int64 { return int64(len(m.cluster.Nodes)) }),
	gauge("cluster_brokers", "Brokers of the cluster.", func(m moment) int64 { return int64(len(m.cluster.Brokers)) }),
	gauge("cluster_problems", "Problems that keepmq cluster status names.", func(m moment) int64 { return int64(len(m.cluster.Problems)) }),
	counter("cluster_replica_logins_total", "Logins that a replica has checked in place of the leader of control.", func(m moment) uint64 { return m.replicaLogins }),
	describe("standby_lag_seconds", "How far the standby region is behind, if known.", "", prometheus.GaugeValue, nil, func(m moment) []uint64 {
		if s := m.cluster.Standby; s != nil && s.LagSeconds != nil {
			return []uint64{uint64(math.Ceil(*s.LagSeconds))}
		}
		return nil
	}),
	describe("standby_lag_bytes", "What the standby region has yet to receive.", "", prometheus.GaugeValue, nil, func(m moment) []uint64 {
		if s := m.cluster.Standby; s != nil && s.LagBytes != nil {
			return []uint64{uint64(*s.LagBytes)}
		}
		return nil
	}),
	gauge("storage_ok", "1 while messages can be stored; 0 while durable messages are refused.", func(m moment) int64 {
		if m.engine.Err != nil {
			return 0
		}
		return 1
	}),
	gauge("history_ok", "1 while the events of all organisations are being recorded, and their alarms judged.", historyOK),
	describe("parts_in_trouble", "Parts of the server that need a person. keepmq doctor and the console name them.", "state", prometheus.GaugeValue,
		[]string{string(parts.Warning), string(parts.Failed)}, countTrouble),
	describe("disk_free_bytes", "Free space on the disk of the data folder; in a cluster, the least of any storing node.", "", prometheus.GaugeValue, nil,
		func(m moment) []uint64 { return m.freeBytes }),
	describe("backup_last_timestamp_seconds", "When the last backup was made, in the place where that is longest ago; 0 if there is none.", "",
		prometheus.GaugeValue, nil, func(m moment) []uint64 { return m.lastBackup }),
	counters("mail_attempts_total", "Attempts to hand an e-mail to the mail server.", "result", []string{"sent", "failed"},
		func(m moment) []uint64 { return m.mailResults }),
}

// A counted is what the metrics are read from.
type counted struct{ n *Node }

func (counted) Describe(c chan<- *prometheus.Desc) {
	for _, n := range numbers {
		c <- n.desc
	}
}

func (x counted) Collect(c chan<- prometheus.Metric) {
	stats, err := x.n.engine.Stats(context.Background(), auth.Principal{})
	if err != nil {
		stats.Err = err
	}
	m := moment{broker: x.n.broker.Snapshot(), engine: stats, cluster: x.n.cluster.status()}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	x.n.readHealth(ctx, &m)
	m.shed = x.n.budget.Refused()
	m.replicaLogins = x.n.replicaLogins.Load()
	m.routes = x.n.services.Deliveries.Totals(ctx)
	if t, err := x.n.registry.Certificates.CertificateTotals(ctx); err == nil {
		m.certificates = &t
	} else {
		x.n.log.Error("certificates of devices are not counted", "err", err)
	}
	for _, n := range numbers {
		for i, v := range n.read(m) {
			var label []string
			if n.label != nil {
				label = n.label[i : i+1]
			}
			c <- prometheus.MustNewConstMetric(n.desc, n.kind, float64(v), label...)
		}
	}
}

// metrics returns what answers with all that is counted, in the formats of
// Prometheus, and what counts the requests to a handler.
func (n *Node) metrics(version string) (answer http.Handler, count func(http.Handler) http.Handler) {
	all := prometheus.NewRegistry()
	build := prometheus.NewGaugeVec(buildMetric, []string{"version"})
	build.WithLabelValues(version).Set(1)
	ready := prometheus.NewGaugeFunc(readyMetric, func() float64 {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if n.ready(ctx) != nil {
			return 0
		}
		return 1
	})
	requests := prometheus.NewHistogramVec(requestMetric, requestLabels)
	all.MustRegister(counted{n}, build, ready, requests, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	n.gauges = all
	return promhttp.HandlerFor(all, promhttp.HandlerOpts{ErrorLog: slog.NewLogLogger(n.log.Handler(), slog.LevelError), Timeout: 10 * time.Second}),
		func(h http.Handler) http.Handler { return promhttp.InstrumentHandlerDuration(requests, h) }
}

// register adds a gauge for each role that runs in another process.
func (id *identity) register(all prometheus.Registerer) {
	for _, name := range id.watched() {
		o := roleMetric
		o.ConstLabels = prometheus.Labels{"role": name}
		all.MustRegister(prometheus.NewGaugeFunc(o, func() float64 {
			if id.isUp(name) {
				return 1
			}
			return 0
		}))
	}
}
