package readingfile

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A dateOrder is the order of day, month and year.
type dateOrder int

const (
	dayFirst dateOrder = iota
	monthFirst
	yearFirst
	dateOrders // how many there are
)

var (
	orderOptions = []string{"dmy", "mdy", "ymd"}
	orderWords   = []string{"day first", "month first", "year first"}
)

// An openDate is a date in which the order of day, month and year is ambiguous.
type openDate struct {
	open      bool
	numbers   [3]int
	separator byte // the first one
	shortYear bool // no number has four digits
	named     bool // the second number was the name of a month
}

// midnight returns the start of the date in seconds since 1970, if it exists in that order.
func (d openDate) midnight(order dateOrder, now time.Time) (int64, bool) {
	dayOfMonth, month, year := d.numbers[0], d.numbers[1], d.numbers[2]
	switch {
	case order == monthFirst && !d.named:
		dayOfMonth, month = month, dayOfMonth
	case order == yearFirst:
		dayOfMonth, year = year, dayOfMonth
	}
	if d.shortYear {
		year = fullYear(year, now)
	}
	return midnight(year, month, dayOfMonth)
}

// fullYear adds the century. Readings are from the past, and not from before 1970.
func fullYear(year int, now time.Time) int {
	if year >= 70 && 2000+year > now.Year() {
		return 1900 + year
	}
	return 2000 + year
}

func midnight(year, month, dayOfMonth int) (int64, bool) {
	t := time.Date(year, time.Month(month), dayOfMonth, 0, 0, 0, 0, time.UTC)
	return t.Unix(), month >= 1 && month <= 12 && t.Day() == dayOfMonth
}

// monthNames has the months in English, German, French, Spanish, Italian, Portuguese and Dutch.
var monthNames = []string{
	"january januar jänner janvier enero gennaio janeiro januari",
	"february februar février fevrier febrero febbraio fevereiro februari",
	"march märz maerz mrz mars marzo março maart mrt",
	"april avril abril aprile",
	"may mai mayo maggio maio mei",
	"june juni juin junio giugno junho",
	"july juli juillet julio luglio julho",
	"august août aout agosto augustus",
	"september septembre septiembre settembre setembro",
	"october oktober octobre octubre ottobre outubro",
	"november novembre noviembre novembro",
	"december dezember décembre decembre diciembre dicembre dezembro",
}

// months maps the names, and their first three or four letters, to 1 to 12.
var months = func() map[string]int {
	all := map[string]int{}
	for i, names := range monthNames {
		for name := range strings.FieldsSeq(names) {
			letters := []rune(name)
			all[name] = i + 1
			all[string(letters[:3])] = i + 1
			all[string(letters[:min(4, len(letters))])] = i + 1
		}
	}
	delete(all, "jui") // juin or juillet
	return all
}()

// fillers are the words in a date that say nothing more.
var fillers = wordSet(`t h at um uhr à a de del of st nd rd th er 年 月 日 時 时 分 秒 년 월 일
	mon tue tues wed thu thur thurs fri sat sun monday tuesday wednesday thursday friday saturday sunday
	mo di mi do fr sa so montag dienstag mittwoch donnerstag freitag samstag sonntag
	lun mer jeu ven sam dim lundi mardi mercredi jeudi vendredi samedi dimanche
	mié jue vie sáb dom lunes martes miércoles jueves viernes sábado domingo`)

func wordSet(words string) map[string]bool {
	set := map[string]bool{}
	for word := range strings.FieldsSeq(words) {
		set[word] = true
	}
	return set
}

// dateFields are the numbers and the name of the month in a date.
type dateFields struct {
	numbers   [6]string
	count     int
	month     int // 0 if it has no name
	monthAt   int // how many numbers precede the name
	separator byte
}

func splitDate(text string) (f dateFields, ok bool) {
	for {
		text = strings.TrimLeft(text, " -./,_:")
		if text == "" {
			return f, true
		}
		if digits, rest := cutDigits(text); digits != "" {
			if f.count == len(f.numbers) || len(digits) > 4 {
				return f, false
			}
			if f.count == 0 && rest != "" {
				f.separator = rest[0]
			}
			f.numbers[f.count] = digits
			f.count++
			text = rest
			continue
		}
		word, rest := cutLetters(text)
		if month := months[word]; month > 0 { // the last one counts, as "mar" is also a Tuesday
			f.month, f.monthAt = month, f.count
		} else if !fillers[word] {
			return f, false
		}
		text = rest
	}
}

// readDate adds the date in text. If the cell had no colon, further numbers are the time of day.
func (t *timestamp) readDate(text string, mayHaveClock bool, now time.Time) bool {
	f, ok := splitDate(text)
	numbers := f.numbers[:f.count]
	if f.month > 0 {
		numbers = slices.Insert(numbers, f.monthAt, fmt.Sprint(f.month))
	}
	if !ok || len(numbers) < 3 || f.monthAt > 1 {
		return false
	}
	if clock := numbers[3:]; len(clock) > 0 {
		parts := make([]int, len(clock))
		for i := range clock {
			parts[i] = atoi(clock[i])
		}
		if !mayHaveClock || len(clock) < 2 || len(clock) > 3 || !t.setClock(parts) {
			return false
		}
	}
	d := openDate{numbers: [3]int{atoi(numbers[0]), atoi(numbers[1]), atoi(numbers[2])}, separator: f.separator}
	d.shortYear = len(numbers[0]) <= 2 && len(numbers[2]) <= 2
	var order dateOrder
	switch {
	case len(numbers[0]) > 2, strings.ContainsAny(text, "年년"):
		order = yearFirst
	case f.month > 0 && f.monthAt == 0:
		order = monthFirst
	case f.month > 0 && !d.shortYear:
		order = dayFirst
	default:
		d.open, d.named = true, f.month > 0
		t.date = d
		return true
	}
	seconds, ok := d.midnight(order, now)
	t.seconds += seconds
	return ok
}

// A dateSurvey finds the order of a file's open dates.
type dateSurvey struct {
	last             openDate
	dashes           bool
	excluded         [dateOrders]bool
	earliest, latest [dateOrders]int64
	// differs has, for two orders, the first cell that they read differently.
	differs [dateOrders][dateOrders]string
}

func (s *dateSurvey) add(d openDate, cell string, now time.Time) {
	if !d.open || d == s.last {
		return
	}
	var seconds [dateOrders]int64
	excluded := s.excluded
	for order := range dateOrders {
		var ok bool
		seconds[order], ok = d.midnight(order, now)
		if !ok || d.shortYear && seconds[order] > now.Unix()+366*day || order == yearFirst && !d.shortYear {
			excluded[order] = true
		}
	}
	if !excluded[dayFirst] && (d.separator == '.' || d.named) { // nobody writes the month first with dots
		excluded[monthFirst] = true
	}
	if !slices.Contains(excluded[:], false) {
		return // it contradicts the dates before it, and will be reported as a mistake
	}
	if !s.last.open {
		s.earliest, s.latest = seconds, seconds
	}
	s.last, s.excluded = d, excluded
	s.dashes = s.dashes || d.separator == '-' && !d.named
	for order := range dateOrders {
		s.earliest[order] = min(s.earliest[order], seconds[order])
		s.latest[order] = max(s.latest[order], seconds[order])
		for other := range dateOrders {
			if seconds[order] != seconds[other] && s.differs[order][other] == "" {
				s.differs[order][other] = cell
			}
		}
	}
}

// decide returns the order, or a question. assumed says that the year could also be first.
func (s *dateSurvey) decide() (order dateOrder, assumed bool, err error) {
	var possible []dateOrder
	for order := range dateOrders {
		if !s.excluded[order] {
			possible = append(possible, order)
		}
	}
	if len(possible) > 1 && !s.excluded[yearFirst] && s.yearFirstUnlikely(possible[0]) {
		possible = possible[:len(possible)-1]
		assumed = s.differs[possible[0]][yearFirst] != ""
	}
	var example string
	var answers, choices []string
	for _, order := range possible {
		if cell := s.differs[possible[0]][order]; cell != "" {
			example = cell
		}
		answers = append(answers, orderOptions[order])
		choices = append(choices, fmt.Sprintf("%s (%s)", orderWords[order], orderOptions[order]))
	}
	if example == "" {
		return possible[0], assumed, nil
	}
	return 0, false, &Question{Option: "dates", Answers: answers, Text: fmt.Sprintf("Is %s %s?", quote(example), strings.Join(choices, " or "))}
}

// yearFirstUnlikely compares the periods that the file covers in both orders: in the wrong order,
// successive days become years. Without dashes, the year is last unless the periods contradict that.
func (s *dateSurvey) yearFirstUnlikely(other dateOrder) bool {
	period := s.latest[yearFirst] - s.earliest[yearFirst]
	otherPeriod := s.latest[other] - s.earliest[other]
	if s.dashes {
		return period > 2*otherPeriod
	}
	return 2*period >= otherPeriod
}
