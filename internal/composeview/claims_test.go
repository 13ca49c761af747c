package composeview

import "testing"

func TestParseVolume(t *testing.T) {
	for text, want := range map[string]string{
		"shop/db-data":       "shop/db-data",
		"shop/a.b":           "shop/a.b",
		"my_shop/DB_data":    "my-shop/db-data",
		"shop/main_db.image": "shop/main-db.image",
		"shop/./data":        "shop/dir.data",
		"shop/../a_b":        "shop/dir." + UniqueName("../a_b"),
		"shop/main_db:/data": "shop/main-db." + UniqueName("/data"),
		"shop/./data/db":     "", // Delete-Volume would delete more than that
		"shop/":              "",
		"shop/.":             "shop/dir." + UniqueName("."),
		"shop/..":            "shop/dir." + UniqueName(".."),
		"shop/./":            "",
		"shop/a b":           "",
		"shop/a/b":           "",
		"Shop/data":          "",
		"data":               "",
	} {
		got := ""
		if namespace, claim, ok := ParseVolume(text); ok {
			got = namespace + "/" + claim
		}
		if got != want {
			t.Errorf("ParseVolume(%q) = %q, want %q", text, got, want)
		}
	}
}
