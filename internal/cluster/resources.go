package cluster

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "cluster node",
	Subject: "cluster",
	Routes:  "/cluster",
	Actions: "cluster.address cluster.allow cluster.balance cluster.former.discard cluster.former.export cluster.init cluster.leave cluster.place " +
		"cluster.recover cluster.remove cluster.repair cluster.set",
	Opens: []resource.Opening{
		{Kind: "node", Actions: "cluster.invite cluster.join cluster.replace", Containment: resource.Review},
	},
	NoExport: resource.OfServer,
}}
