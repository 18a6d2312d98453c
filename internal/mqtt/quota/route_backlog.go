package quota

// MinBacklogShares is the least number of equal parts of org.queue and org.queue_bytes, of which a route's backlog may
// hold one. A higher limit org.routes makes more parts, so that all backlogs together stay within those limits.
const MinBacklogShares = 20

// RouteBacklog returns how much the backlog of one route may hold.
func (s Limits) RouteBacklog() (messages, bytes int64) {
	shares := max(s.Get(OrgRoutes), MinBacklogShares)
	return max(s.Get(OrgQueue)/shares, 1), max(s.Get(OrgQueueBytes)/shares, 1)
}
