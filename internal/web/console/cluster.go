package console

import (
	"net/http"

	"github.com/keepmq/keepmq/internal/cluster/health"
	"github.com/keepmq/keepmq/internal/iam"
)

// A clusterPage shows the nodes, the groups and their lag.
type clusterPage struct {
	frame
	Cluster health.Cluster
}

func (s *server) clusterPage(w http.ResponseWriter, r *http.Request, actor iam.Actor) (err error) {
	if err := actor.MayAdminister(); err != nil {
		return err
	}
	var p clusterPage
	if s.cluster != nil {
		p.Cluster = s.cluster()
	}
	p.Cluster.Partitions = s.Partitioning.Loads(r.Context(), actor)
	if p.frame, err = s.frame(r, actor); err != nil {
		return err
	}
	return s.render(w, r, http.StatusOK, "cluster.html", p)
}
