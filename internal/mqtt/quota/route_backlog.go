package quota

// MinBacklogShares is the minimum number of equal parts into which org.queue and org.queue_bytes are divided. A route's backlog may
// hold one part. A higher limit org.routes makes more parts, so that all backlogs together stay within those limits.
const MinBacklogShares = 20

// RouteBacklog returns how much the backlog of one route may hold.
func (s Limits) RouteBacklog() (messages, bytes int64) {
	shares := max(s.Get(OrgRoutes), MinBacklogShares)
	return max(s.Get(OrgQueue)/shares, 1), max(s.Get(OrgQueueBytes)/shares, 1)
}
