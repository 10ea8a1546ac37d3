package simulation

import "time"

// dateCheck follows the corrections of the date, which the other checks of time have to allow for.
type dateCheck struct {
	from, offset int64   // of the newest correction
	back         []int64 // the dates to which corrections went back
}

// correctionReach is how far from a correction something that was decided before it may be stored.
const correctionReach = 30 * second

// followDates takes note of a correction in the newest entry. The date may differ from the median of
// the wall clocks only for a while; TestDatesFollowCorrectedClocks checks that.
func (c *checks) followDates(p *process) {
	d := &c.dates
	from, offset := p.member.Machine().DateCorrection()
	if from == d.from && offset == d.offset {
		return
	}
	if offset < d.offset {
		if d.back = append(d.back, from+offset); len(d.back) == 1 {
			c.world.endLongPauses(c.world.newClient(nil))
		}
	}
	d.from, d.offset = from, offset
	c.saw("date was corrected")
	c.time.set = c.world.now
	c.time.reset()
}

// nearCorrection reports whether the date went back to about that date.
func (d *dateCheck) nearCorrection(date int64) bool {
	for _, back := range d.back {
		if time.Duration(date-back).Abs() < time.Duration(correctionReach) {
			return true
		}
	}
	return false
}

// datedName is the stream of the scripted tests of dates, which check its messages themselves.
const datedName = "DATED"
