package payload

// Room limits how many announcements each decoder of an organisation remembers. It follows the limit on channels,
// and so grows with the fleet. A nil Room has the minimum. It may be changed between messages.
type Room struct {
	ChannelLimit int64 // org.history_channels
}

const (
	leastChannels     = 1_000_000
	channelsPerDevice = 10
)

// Channels returns how many components, properties or metrics there is room for, of all devices together.
func (r *Room) Channels() int {
	if r == nil {
		return leastChannels
	}
	return max(leastChannels, int(r.ChannelLimit))
}

// Devices returns how many devices there is room for.
func (r *Room) Devices() int { return r.Channels() / channelsPerDevice }
