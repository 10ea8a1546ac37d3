package config

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func BenchmarkLoadUsers(b *testing.B) {
	const table = "[[user]]\nname = \"u%[1]d\"\npassword_hash = \"$2a$04$%053[1]d\"\npublish = [\"plant.%[1]d.>\"]\nread = [\"JOBS\"]\n"
	for _, count := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			var text []byte
			for i := range count {
				text = fmt.Appendf(text, table, i)
			}
			path := filepath.Join(b.TempDir(), "holdfast.toml")
			if err := os.WriteFile(path, text, 0o600); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Load(path, Overrides{}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
