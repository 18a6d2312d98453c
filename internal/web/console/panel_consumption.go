package console

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/keepmq/keepmq/internal/telemetry/dashboard"
)

// A barsData is what assets/board-consumption.js draws.
type barsData struct {
	Step       string                `json:"step"`
	Unit       string                `json:"unit"`
	Decimals   *int                  `json:"decimals"`
	Max        *float64              `json:"max"`
	Thresholds []dashboard.Threshold `json:"thresholds"`
	Stacks     []stackKey            `json:"stacks"`
	Bars       []stackedBar          `json:"bars"`
}

// A stackKey names a stack in the legend.
type stackKey struct {
	Name   string `json:"name"`
	Colour string `json:"colour"`
	Total  figure `json:"-"`
}

// A stackedBar is one step. A null is unknown.
type stackedBar struct {
	Start     int64      `json:"start"`
	Name      string     `json:"name"`
	Amounts   []*float64 `json:"amounts"`
	Total     *float64   `json:"total"`
	Previous  *float64   `json:"previous"`
	Estimated bool       `json:"estimated,omitempty"`
	Doubtful  bool       `json:"doubtful,omitempty"`
}

// Amount returns a consumed amount as text.
func (p panel) Amount(v float64) figure {
	display := p.Consumption.Display
	return figure{Value: display.Number(v), Unit: display.Unit, Exact: strconv.FormatFloat(v, 'f', -1, 64)}
}

// StackKeys returns the legend of a consumption panel.
func (p panel) StackKeys() (all []stackKey) {
	for i, s := range p.Consumption.Stacks {
		key := stackKey{Name: s.Name, Colour: strconv.Itoa(i % (2 * palette)), Total: p.Amount(s.Total)}
		if s.Others {
			key.Colour = "other"
		}
		all = append(all, key)
	}
	return all
}

// StackedBars returns the JSON of the panel's barsData.
func (p panel) StackedBars() (string, error) {
	c := p.Consumption
	data := barsData{Step: c.StepName(), Unit: c.Display.Unit, Decimals: c.Display.Decimals, Max: p.Max, Thresholds: p.Thresholds, Stacks: p.StackKeys()}
	for i, total := range c.Sum.Amounts {
		bar := stackedBar{Start: c.Edges[i], Name: c.StepWords(i), Total: finite(total), Estimated: c.Estimated[i], Doubtful: c.Doubtful[i]}
		for _, s := range c.Stacks {
			bar.Amounts = append(bar.Amounts, finite(s.Amounts[i]))
		}
		if c.Previous != nil {
			bar.Previous = finite(c.Previous.Amounts[i])
		}
		data.Bars = append(data.Bars, bar)
	}
	text, err := json.Marshal(data)
	return string(text), err
}

// HasEstimates reports whether some bar is estimated.
func (p panel) HasEstimates() bool { return slices.Contains(p.Consumption.Estimated, true) }

// HasDoubts reports whether some bar is doubtful.
func (p panel) HasDoubts() bool { return slices.Contains(p.Consumption.Doubtful, true) }

// Change says how the consumption differs from that of the previous period, if that is known.
func (p panel) Change() string {
	previous := p.Consumption.Previous
	if previous == nil || finite(previous.Change) == nil {
		return ""
	}
	words := "The same as"
	switch percent := math.Round(previous.Change*1000) / 10; {
	case percent > 0:
		words = fmt.Sprintf("%.1f%% more than", percent)
	case percent < 0:
		words = fmt.Sprintf("%.1f%% less than", -percent)
	}
	if previous.Ongoing {
		return fmt.Sprintf("%s the same %ss of %s", words, p.Consumption.StepName(), previous.Words)
	}
	return words + " " + previous.Words
}
