package mgmt

import "testing"

// What a device was asked is listed with what has become of it, and only that.
func TestAsked(t *testing.T) {
	w := newWorld(t)
	w.run()
	one, other := w.connect(t, w.one), w.connect(t, w.device(t, "other"))
	for _, a := range []*agent{one, other} {
		a.manage()
	}
	first := one.initiate(Reboot)
	must(t, w.Cancel(t.Context(), w.admin, w.org, first.ID))
	second := one.initiate(FactoryReset)
	other.initiate(Reboot)
	all, err := w.Asked(t.Context(), w.admin, one.d, 10)
	must(t, err)
	if len(all) != 2 || all[0].ID != second.ID || all[0].Action != FactoryReset || all[0].Progress.Status != Running ||
		all[1].ID != first.ID || all[1].Progress.Status != Cancelled {
		t.Errorf("asked: %+v", all)
	}
	if all, err := w.Asked(t.Context(), w.admin, one.d, 1); err != nil || len(all) != 1 || all[0].ID != second.ID {
		t.Errorf("the last: %+v, %v", all, err)
	}
}
