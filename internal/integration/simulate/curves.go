package simulate

import (
	"hash/fnv"
	"math"
	"math/rand/v2"
	"time"
)

// Readings are functions of the device and the time, without state. So the history and the
// live events lie on the same curves, also after a connection was lost.

// random returns a number from 0 to 1 that depends only on the device, a purpose and n.
func (d *device) random(purpose string, n int64) float64 {
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(purpose))                    // a hash cannot fail
	source := rand.NewPCG(d.seed^hash.Sum64(), uint64(n)) //nolint:gosec // any bits will do
	return float64(source.Uint64()>>11) / (1 << 53)
}

// noise wanders smoothly between -1 and 1, and takes a new direction each period (value noise).
func (d *device) noise(purpose string, t time.Time, period time.Duration) float64 {
	whole, part := math.Modf(minutes(t) / period.Minutes())
	from, to := d.random(purpose, int64(whole)), d.random(purpose, int64(whole)+1)
	return 2*(from+(to-from)*part*part*(3-2*part)) - 1
}

func minutes(t time.Time) float64 { return float64(t.UnixMilli()) / 60_000 }

func round(v float64, decimals int) float64 {
	scale := math.Pow10(decimals)
	return math.Round(v*scale)/scale + 0 // adding zero turns -0 into 0
}

// solarHour returns the time of day at the device's depot, from 0 to 24.
func (d *device) solarHour(t time.Time) float64 {
	return math.Mod(minutes(t)/60+d.home.longitude/15, 24)
}

// workload is near 0 at night and near 1 during the day shift.
func (d *device) workload(t time.Time) float64 {
	hour := d.solarHour(t)
	return 1 / (1 + math.Exp(-2*(hour-6))) / (1 + math.Exp(1.2*(hour-17.5)))
}

// outside returns the air temperature, with its seasons and its afternoon peak.
func (d *device) outside(t time.Time) float64 {
	season := -9 * math.Cos(2*math.Pi*float64(t.UTC().YearDay()-20)/365)
	day := 3.5 * math.Cos(2*math.Pi*(d.solarHour(t)-15)/24)
	return 10 + season + day + 1.5*d.noise("weather", t, 5*time.Hour)
}

// warming returns the part, from 0 to 1, of a heat source's full effect that is left at now.
// The source runs from start for length. All are in minutes.
func warming(now, start, length float64) float64 {
	const rise, decay = 6.0, 11.0
	if now < start {
		return 0
	}
	on := min(now-start, length)
	return (1 - math.Exp(-on/rise)) * math.Exp(-(now-start-on)/decay)
}

// door reports whether the door is open, and how much its latest openings still warm the room.
func (d *device) door(t time.Time) (open bool, warmth float64) {
	const slot = 40 // minutes with at most one opening
	now := minutes(t)
	for n := int64(now/slot) - 2; n <= int64(now/slot); n++ {
		if d.random("opens", n) > 0.03+0.55*d.workload(time.Unix(n*slot*60, 0)) {
			continue
		}
		start, length := (float64(n)+0.7*d.random("at", n))*slot, 3+6*d.random("for", n)
		open = open || now >= start && now < start+length
		warmth += warming(now, start, length)
	}
	return open, warmth
}

// refrigerate returns how far a room is from its set point, and what its compressor and door do.
func (d *device) refrigerate(t time.Time) (offset float64, compressor string, open bool) {
	const defrostEvery, defrostFor, coolingShare = 8 * 60, 25, 0.6
	now := minutes(t)
	_, cycle := math.Modf(now/(85+35*d.random("cycle", 0)) + 0.15*d.noise("drift", t, 3*time.Hour))
	if cycle < coolingShare {
		compressor, offset = "cooling", 0.2-0.4*cycle/coolingShare
	} else {
		compressor, offset = "idle", -0.2+0.4*(cycle-coolingShare)/(1-coolingShare)
	}
	sinceDefrost := math.Mod(now+defrostEvery*d.random("defrost", 0), defrostEvery)
	if sinceDefrost < defrostFor {
		compressor = "defrost"
	}
	open, warmth := d.door(t)
	offset += 1.1*warming(sinceDefrost, 0, defrostFor) + 0.8*warmth + 0.35*d.workload(t)
	return offset + 0.05*d.noise("sensor", t, 20*time.Second), compressor, open
}

func readColdRoom(d *device, t time.Time) reading {
	offset, compressor, open := d.refrigerate(t)
	setPoints := []float64{4.6, 3.0, 1.2} // for what each hall stores
	celsius := setPoints[d.index/len(sites)] + 0.6*(d.random("set point", 0)-0.5) + offset
	if stuck := t.Sub(d.start) + doorStuckFor; d.fault == doorStuck && stuck > 0 {
		celsius += 7.5 * (1 - math.Exp(-stuck.Minutes()/25))
		compressor, open = "cooling", true
	}
	humidity := 82 + 6*d.random("humidity", 0) + 2.5*offset + 2*d.noise("humidity", t, time.Hour)
	return reading{"celsius": round(celsius, 2), "humidity": round(humidity, 1), "door_open": open, "compressor": compressor}
}

func readFreezer(d *device, t time.Time) reading {
	offset, compressor, open := d.refrigerate(t)
	setPoints := []float64{-20.5, -24}
	celsius := setPoints[d.index/len(sites)] + 1.5*(d.random("set point", 0)-0.5) + 1.8*offset
	return reading{"celsius": round(celsius, 2), "door_open": open, "compressor": compressor}
}

func readMeter(d *device, t time.Time) reading {
	size := []float64{1.5, 0.7, 1.25, 0.55, 1.05, 0.85}[d.index%len(sites)]
	load := 36 + 30*d.workload(t) + 0.6*d.outside(t) + 3*d.noise("load", t, 40*time.Minute) + 0.8*d.noise("ripple", t, 30*time.Second)
	voltage := 233 - 0.05*load + 1.2*d.noise("grid", t, 10*time.Minute)
	return reading{"power": round(size*load, 2), "voltage": round(voltage, 1), "outside": round(d.outside(t), 1)}
}

// A trip is a truck's position in its endless round: out, unload, back, refuel and load.
type trip struct {
	along   float64 // from 0 at home to 1 at the other depot
	driven  float64 // the share of the round since it was refuelled
	stopped float64 // minutes since it arrived; negative while it drives
}

const (
	cruiseSpeed = 78 // km/h
	stopMinutes = 50
)

func (d *device) trip(t time.Time) trip {
	const kmPerDegree, detour = 111, 1.2
	east := (d.to.longitude - d.home.longitude) * math.Cos(d.home.latitude*math.Pi/180)
	drive := math.Hypot(d.to.latitude-d.home.latitude, east) * kmPerDegree * detour / cruiseSpeed * 60
	leg := drive + stopMinutes
	at := math.Mod(minutes(t)+2*leg*d.random("departure", 0), 2*leg)
	if at < leg {
		done := min(at/drive, 1)
		return trip{along: done, driven: done / 2, stopped: at - drive}
	}
	done := min((at-leg)/drive, 1)
	return trip{along: 1 - done, driven: (1 + done) / 2, stopped: at - leg - drive}
}

func readTruck(d *device, t time.Time) reading {
	const opensAfter, openFor = 3, 12 // minutes
	trip := d.trip(t)
	speed := 0.0
	if trip.stopped < 0 {
		speed = cruiseSpeed + 7*d.noise("traffic", t, 15*time.Minute) + 2*d.noise("throttle", t, 15*time.Second)
	}
	celsius := 2.5 + 1.5*d.random("set point", 0) + 2.6*warming(trip.stopped, opensAfter, openFor) + 0.3*d.noise("cargo", t, 20*time.Minute)
	return reading{
		"celsius": round(celsius, 2), "speed": round(speed, 0), "fuel": round(97-(45+30*d.random("thirst", 0))*trip.driven, 1),
		"door_open": trip.stopped >= opensAfter && trip.stopped < opensAfter+openFor,
	}
}
