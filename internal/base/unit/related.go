package unit

import "slices"

// Related returns the symbols of all units that convert to one, in order.
func Related(name string) (symbols []string) {
	for symbol := range definitions {
		usual := Symbol(symbol)
		isAlias := usual != symbol && Same(usual, symbol)
		if Converts(name, symbol) && !isAlias {
			symbols = append(symbols, symbol)
		}
	}
	slices.Sort(symbols)
	return symbols
}
