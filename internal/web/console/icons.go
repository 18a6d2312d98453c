package console

import (
	"fmt"
	"html/template"
	"strings"
)

// icon returns the Lucide icon of that name from the folder icons, as decoration beside a text.
// It is inline, because Firefox's content security policy refuses an external sprite.
func icon(name string) (template.HTML, error) {
	file, err := files.ReadFile("icons/" + name + ".svg")
	if err != nil {
		return "", fmt.Errorf("icon %q: add it with scripts/add-icons: %w", name, err)
	}
	_, element, _ := strings.Cut(string(file), "<svg")
	_, shapes, _ := strings.Cut(element, ">")
	markup := `<svg class="icon" viewBox="0 0 24 24" aria-hidden="true">` + strings.Join(strings.Fields(shapes), " ")
	return template.HTML(markup), nil //nolint:gosec // the file is embedded, and TestIcons allows shapes only
}
