package api

import (
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/inflight"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
	"github.com/keepmq/keepmq/internal/mqtt/quota"
)

// metrics answers in the text format of Prometheus: to monitors and administrators
// with the numbers of the installation, to API keys with those of their organisation.
func (s *server) metrics(w http.ResponseWriter, r *http.Request) {
	h, err := s.metricsFor(r)
	if err != nil {
		s.problem(r.Context(), err).write(w)
		return
	}
	h.ServeHTTP(w, r)
}

func (s *server) metricsFor(r *http.Request) (http.Handler, error) {
	if s.numbers == nil {
		return nil, errs.E(errs.NotFound, "this server collects no metrics")
	}
	if token, ok := bearer(r); ok {
		if err := s.registry.Applications.CheckMonitor(r.Context(), token); errs.CodeOf(err) != errs.Unauthenticated {
			return s.numbers, err
		}
	}
	actor, err := s.caller(r)
	switch {
	case err != nil:
		return nil, err
	case actor.Principal.Kind == auth.Application:
		return s.orgMetrics(r, actor)
	}
	return s.numbers, actor.MayAdminister()
}

var (
	usedNumber  = prometheus.NewDesc("keepmq_org_usage", "How much of a limit the organisation uses now.", []string{"limit"}, nil)
	limitNumber = prometheus.NewDesc("keepmq_org_limit", "The organisation's effective limit; 0: there is none.", []string{"limit"}, nil)
)

// OrgMetrics describes the metrics that an API key reads.
func OrgMetrics() []*prometheus.Desc { return []*prometheus.Desc{usedNumber, limitNumber} }

// orgNumbers are the numbers of one organisation at one moment.
type orgNumbers []prometheus.Metric

func (orgNumbers) Describe(c chan<- *prometheus.Desc) { c <- usedNumber; c <- limitNumber }

func (n orgNumbers) Collect(c chan<- prometheus.Metric) {
	for _, m := range n {
		c <- m
	}
}

func (s *server) orgMetrics(r *http.Request, actor iam.Actor) (http.Handler, error) {
	org := actor.Principal.Org
	if err := inflight.Admit(r.Context(), actor.Caller(org)); err != nil {
		return nil, err
	}
	l, err := s.registry.Limits.OrgLimits(r.Context(), actor, org)
	if err != nil {
		return nil, err
	}
	if l.HideUsage {
		return nil, errs.E(errs.Denied, "these metrics count all devices; use an API key that is not limited to resource groups")
	}
	used, err := s.Meter.Usage(r.Context(), org, "")
	if err != nil {
		return nil, err
	}
	holds := l.Effective(s.limits)
	var n orgNumbers
	for _, k := range quota.All() {
		value, ok := used[k]
		if !ok {
			continue
		}
		n = append(n, prometheus.MustNewConstMetric(usedNumber, prometheus.GaugeValue, float64(value), k.String()))
		if most, ok := holds.Value(k).(int64); ok {
			n = append(n, prometheus.MustNewConstMetric(limitNumber, prometheus.GaugeValue, float64(most), k.String()))
		}
	}
	own := prometheus.NewRegistry()
	own.MustRegister(n)
	return promhttp.HandlerFor(own, promhttp.HandlerOpts{}), nil
}
