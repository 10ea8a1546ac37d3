// Package units reads the numbers with units that people write.
package units

import (
	"math/big"
	"regexp"
	"strings"
	"time"
)

const day = 24 * time.Hour

var (
	durationPart = regexp.MustCompile(`(\d*\.?\d+)\s*(\pL+)\s*`)
	// longUnits are the units that time.ParseDuration lacks. "M" is none, because it may mean months.
	longUnits = map[string]time.Duration{
		"sec": time.Second, "second": time.Second, "min": time.Minute, "minute": time.Minute, "hour": time.Hour,
		"d": day, "day": day, "w": 7 * day, "week": 7 * day, "y": 365 * day, "year": 365 * day,
	}
)

// ParseDuration is time.ParseDuration with longer units and with spaces, as in "14d" or "1 hour 30 min".
func ParseDuration(text string) (time.Duration, error) {
	return time.ParseDuration(durationPart.ReplaceAllStringFunc(text, func(part string) string {
		match := durationPart.FindStringSubmatch(part)
		if unit, ok := longUnits[strings.TrimSuffix(strings.ToLower(match[2]), "s")]; ok {
			return Scaled(match[1], int64(unit)).String() + "ns"
		}
		return match[1] + match[2]
	}))
}

// Scaled multiplies a decimal number, such as 1.5, by a unit. It rounds up, because zero means no limit.
func Scaled(decimal string, unit int64) *big.Int {
	whole, fraction, _ := strings.Cut(decimal, ".")
	product, _ := new(big.Int).SetString("-"+whole+fraction, 10)
	divisor, _ := new(big.Int).SetString("1"+strings.Repeat("0", len(fraction)), 10)
	return product.Neg(product.Div(product.Mul(product, big.NewInt(unit)), divisor))
}
