package quota

// MinBacklogShares is the minimum number of equal parts into which org.queue and org.queue_bytes are divided. A route's backlog may
// hold one part. More routes make more parts, so that all backlogs together stay within those limits.
const MinBacklogShares = 20

// backlogShareStep is how many parts are added at once, because a change of their number restarts every route's worker.
const backlogShareStep = 10

// RouteBacklog returns how much the backlog of one route may hold, in an organisation with so many routes.
func (s Limits) RouteBacklog(routes int) (messages, bytes int64) {
	steps := (routes + backlogShareStep - 1) / backlogShareStep
	shares := int64(max(steps*backlogShareStep, MinBacklogShares))
	return max(s.Get(OrgQueue)/shares, 1), max(s.Get(OrgQueueBytes)/shares, 1)
}
