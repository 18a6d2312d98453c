package watson

import (
	"maps"
	"slices"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/integration/compat"
)

// deviceSorts are the orders of a list of devices.
var deviceSorts = []string{
	"typeId,deviceId", "typeId", "deviceId,typeId", "deviceId",
	"-typeId,-deviceId", "-typeId", "-deviceId,-typeId", "-deviceId",
}

// readDeviceList reads the page, the order and the filters of a list of devices. f has the filters from the path.
func readDeviceList(c *compat.Call, f devices.DeviceFilter) (page, devices.DeviceFilter, error) {
	filters := append([]string{"deviceId"}, infoFilters...)
	if f.Type == "" {
		f.Type = c.Query("typeId")
		filters = append(filters, "typeId")
	}
	f.ID, f.Info = c.Query("deviceId"), infoOf(c)

	if f.Gateway == "" {
		filters = append(filters, "gatewayTypeId", "gatewayId")
		if err := readGatewayFilter(c, &f); err != nil {
			return page{}, f, err
		}
	}
	metadata, names, err := readMetadataFilter(c)
	if err != nil {
		return page{}, f, err
	}
	f.Metadata = metadata

	order, descending := strings.CutPrefix(c.Query("_sort"), "-")
	f.ByID, f.Descending = strings.HasPrefix(order, "deviceId"), descending
	p, err := pageOf(c, deviceSorts, append(filters, names...)...)
	return p, f, err
}

func readGatewayFilter(c *compat.Call, f *devices.DeviceFilter) error {
	typ, err := filterValue(c, "gatewayTypeId")
	if err != nil {
		return err
	}
	id, err := filterValue(c, "gatewayId")
	if err != nil {
		return err
	}
	if typ != "" && id != "" {
		f.Gateway = typ + ":" + id // which has an index
		return nil
	}
	f.GatewayType, f.GatewayID = typ, id
	return nil
}

// readMetadataFilter reads the parameters metadata.PATH, and also returns their names.
func readMetadataFilter(c *compat.Call) (devices.MetadataFilter, []string, error) {
	filter := devices.MetadataFilter{}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(c.Request.URL.Query())) {
		path, ok := strings.CutPrefix(name, "metadata.")
		if !ok {
			continue
		}
		value, err := filterValue(c, name)
		if err != nil {
			return nil, nil, err
		}
		filter[path] = value
		names = append(names, name)
	}
	return filter, names, nil
}

// filterValue returns the value of a filter, or "" if it is absent. An empty one is refused, because it would choose everything.
func filterValue(c *compat.Call, name string) (string, error) {
	values, given := c.Request.URL.Query()[name]
	if !given {
		return "", nil
	}
	if len(values) != 1 || values[0] == "" {
		return "", errs.E(errs.Invalid, "the filter %q must have one value, which is not empty", name)
	}
	return values[0], nil
}
