package quota

// MinBacklogShares is the least number of equal parts of org.queue and org.queue_bytes, of which a route's backlog may
// hold one. A higher limit org.routes makes more parts, so that all backlogs together stay within those limits.
const MinBacklogShares = 20

// RouteBacklog returns how much the backlog of one route may hold.
func (l Limits) RouteBacklog() (messages, bytes int64) {
	shares := max(l.Get(OrgRoutes), MinBacklogShares)
	return max(l.Get(OrgQueue)/shares, 1), max(l.Get(OrgQueueBytes)/shares, 1)
}
