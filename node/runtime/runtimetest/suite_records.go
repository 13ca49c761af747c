package runtimetest

func testRecords(s *suite) {
	const uid, text = "2b0c6d1e", `{"job": "migrate"}`
	check := func(want string) {
		s.Helper()
		records, err := s.Reopen().Records(s.ctx)
		if err != nil || records[uid] != want {
			s.Fatalf("the record is %q, %v; want %q", records[uid], err, want)
		}
	}
	for range 2 {
		s.must(s.Runtime.SaveRecord(s.ctx, uid, text))
		check(text)
	}
	for range 2 {
		s.must(s.Runtime.DeleteRecord(s.ctx, uid))
		check("")
	}
}
