package queueadmin

import (
	"github.com/keepmq/keepmq/internal/storage/resource"
)

// Resources declares the life cycle of what this package keeps.
var Resources = []resource.Resource{{
	Name:    "queue",
	Subject: "limits",
	Routes:  "org/queues",
	Views:   "org/queues",
	Actions: "queue.clear queue.delete queue.delete-offline",
	LeftOut: "sessions and queued messages",
}}
