package devices

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/selector"
	"github.com/keepmq/keepmq/internal/storage/store"
)

// A device has two kinds of metadata: the shown metadata, which the device may replace by a report, and the metadata that its
// owner has stated. Groups follow only the stated metadata. This file keeps reported values out of it until somebody adopts them.

const howToAdopt = "use --adopt-metadata, or adopt_metadata in the API (adoptMetadata in Watson's)"

// statedAfterSave returns the StatedMetadata of d after a caller has replaced its metadata, without adopting it.
func statedAfterSave(ctx context.Context, tx *store.Tx, d records.Device, saved string) (string, error) {
	stated, err := mergeSaved(d, saved)
	if err != nil {
		return "", err
	}
	if err := checkNoStaleReport(ctx, tx, d, cmp.Or(stated, saved)); err != nil {
		return "", err
	}
	if stated != "" {
		iam.Warn(ctx, tx, "the metadata that %s has reported is not adopted, so groups do not follow it; to adopt it, %s", d.Name(), howToAdopt)
	}
	return stated, nil
}

// mergeSaved applies a caller's edits to the stated metadata. It returns "" if the result is the saved metadata itself.
func mergeSaved(d records.Device, saved string) (string, error) {
	if d.StatedMetadata == "" {
		return "", nil
	}
	var shown, edited, stated any
	err := errors.Join(decodeMetadata(d.Metadata, &shown), decodeMetadata(saved, &edited), decodeMetadata(d.StatedMetadata, &stated))
	if err != nil {
		return "", fmt.Errorf("decode metadata: %w", err)
	}
	merged := applyEdits(shown, edited, stated)
	if reflect.DeepEqual(merged, edited) {
		return "", nil
	}
	text, err := json.Marshal(merged)
	if err != nil {
		return "", fmt.Errorf("encode metadata: %w", err)
	}
	if len(text) > records.MaxMetadata {
		return "", errs.E(errs.Invalid, "metadata must have at most %d bytes, together with your keys that the device's report hides; to replace those, %s",
			records.MaxMetadata, howToAdopt)
	}
	return string(text), nil
}

func decodeMetadata(text string, into any) error {
	decoder := json.NewDecoder(strings.NewReader(cmp.Or(text, "{}")))
	decoder.UseNumber()
	return decoder.Decode(into)
}

// applyEdits is a three-way merge of JSON values: it applies to stated the edits that turn shown into saved.
// Objects merge key by key, and lists as sets, because that is how conditions look at them.
//
//	stated  {"customer": "north", "room": 1}
//	shown   {"customer": "south"}                         the device's report
//	saved   {"customer": "south", "floor": 2}             a script has added a key
//	result  {"customer": "north", "room": 1, "floor": 2}
func applyEdits(shown, saved, stated any) any {
	switch saved := saved.(type) {
	case map[string]any:
		if shown, ok := shown.(map[string]any); ok {
			stated, _ := stated.(map[string]any)
			return applyObjectEdits(shown, saved, stated)
		}
	case []any:
		if shown, ok := shown.([]any); ok {
			stated, _ := stated.([]any)
			return applyListEdits(shown, saved, stated)
		}
	}
	return saved
}

func applyObjectEdits(shown, saved, stated map[string]any) map[string]any {
	merged := map[string]any{}
	maps.Copy(merged, stated)
	for key := range shown {
		if _, kept := saved[key]; !kept {
			delete(merged, key)
		}
	}
	for key, value := range saved {
		shownValue, wasShown := shown[key]
		statedValue, wasStated := stated[key]
		ownersValue := wasStated && reflect.DeepEqual(shownValue, statedValue)
		switch {
		case !wasShown || ownersValue:
			merged[key] = value
		case !unchanged(shownValue, value):
			merged[key] = applyEdits(shownValue, value, statedValue)
		}
	}
	return merged
}

func applyListEdits(shown, saved, stated []any) []any {
	has := func(list []any, item any) bool {
		return slices.ContainsFunc(list, func(other any) bool { return unchanged(item, other) })
	}
	merged := []any{}
	for _, item := range saved {
		if has(stated, item) || !has(shown, item) {
			merged = append(merged, item)
		}
	}
	for _, item := range stated {
		if !has(shown, item) && !has(saved, item) { // the report has hidden it from the caller
			merged = append(merged, item)
		}
	}
	return merged
}

// unchanged compares JSON values with their numbers as float64, because most clients read 7.0 and write 7.
func unchanged(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, unchanged)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, unchanged)
	case json.Number:
		b, ok := b.(json.Number)
		x, _ := a.Float64() // infinite if it is out of range
		y, _ := b.Float64()
		return ok && x == y
	}
	return a == b
}

// noteReplacedReport is called before a device's new report is stored. If the device replaces one between a caller's
// read and save, the old values look like the caller's edits. So a device is marked if those values would move it.
func noteReplacedReport(ctx context.Context, tx *store.Tx, reported records.Device) error {
	d, err := records.ReadDevice(ctx, tx, reported.Org, reported.Type, reported.ID)
	if err != nil || d.StatedMetadata == "" || d.Metadata == reported.Metadata {
		return err
	}
	groups, err := groupsWithConditions(ctx, tx, d.Org)
	if err != nil {
		return err
	}
	if sameGroups(groups, d, d.Metadata, d.StatedMetadata) || sameGroups(groups, d, d.Metadata, reported.Metadata) {
		return nil
	}
	return setReportReplaced(ctx, tx, d, true)
}

func setReportReplaced(ctx context.Context, tx *store.Tx, d records.Device, replaced bool) error {
	const q = `UPDATE device SET report_replaced = $4 WHERE org = $1 AND type = $2 AND id = $3`
	return errs.While("update device", store.Exec(ctx, tx, q, d.Org, d.Type, d.ID, replaced))
}

// checkNoStaleReport refuses new stated metadata that moves a device which noteReplacedReport has marked.
func checkNoStaleReport(ctx context.Context, tx *store.Tx, d records.Device, stated string) error {
	replaced, err := store.Value[bool](ctx, tx, `SELECT d.report_replaced`+records.FromDevice, d.Org, d.Type, d.ID)
	if err != nil || !replaced {
		return errs.While("read device", err)
	}
	groups, err := groupsWithConditions(ctx, tx, d.Org)
	if err != nil || sameGroups(groups, d, cmp.Or(d.StatedMetadata, d.Metadata), stated) {
		return err
	}
	return errs.E(errs.Conflict, "metadata: this would move %s to other groups, by values that may come from an earlier report of the device; if you mean it, %s",
		d.Name(), howToAdopt)
}

// sameGroups reports whether d is in the same groups that grant access with either metadata.
func sameGroups(groups []groupMove, d records.Device, metadata, other string) bool {
	a, b := selector.DeviceOf(d), selector.DeviceOf(d)
	a.Metadata.JSON, b.Metadata.JSON = metadata, other
	return !slices.ContainsFunc(groups, func(g groupMove) bool {
		return !g.condition.UsesInfo && g.condition.Matches(a) != g.condition.Matches(b)
	})
}

// A metadataEdit applies a change to a JSON object in place.
type metadataEdit func(object, change map[string]any)

// editMetadata changes some keys. Other keys that the device has reported do not become stated metadata as a result.
func editMetadata(d *records.Device, change string, edit metadataEdit) (err error) {
	if d.StatedMetadata != "" && sameJSON(d.StatedMetadata, change) {
		return nil // an exported device is imported again, and keeps its report
	}
	d.Metadata, err = edited(d.Metadata, change, edit)
	if err != nil || d.StatedMetadata == "" {
		return err
	}
	d.StatedMetadata, err = edited(d.StatedMetadata, change, edit)
	if sameJSON(d.StatedMetadata, d.Metadata) {
		d.StatedMetadata = ""
	}
	return err
}

func sameJSON(a, b string) bool {
	var x, y any
	err := errors.Join(decodeMetadata(a, &x), decodeMetadata(b, &y))
	return err == nil && reflect.DeepEqual(x, y)
}

// edited returns metadata with a change. It keeps the stored text if that makes no difference.
func edited(metadata, change string, edit metadataEdit) (string, error) {
	var object, changed map[string]any
	err := errors.Join(decodeMetadata(metadata, &object), decodeMetadata(change, &changed))
	if err != nil {
		return "", errs.Wrap(errs.Invalid, err, "metadata must be a JSON object")
	}
	edit(object, changed)
	text, err := json.Marshal(object)
	if err != nil || sameJSON(metadata, string(text)) {
		return metadata, err
	}
	return string(text), (&records.Details{Metadata: string(text)}).Check()
}

// mergePatch is the metadataEdit of RFC 7396.
func mergePatch(object, patch map[string]any) {
	for key, value := range patch {
		switch value := value.(type) {
		case nil:
			delete(object, key)
		case map[string]any:
			inner, isObject := object[key].(map[string]any)
			if !isObject {
				inner = map[string]any{}
			}
			mergePatch(inner, value)
			object[key] = inner
		default:
			object[key] = value
		}
	}
}
