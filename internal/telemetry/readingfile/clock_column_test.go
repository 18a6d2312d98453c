package readingfile

import "testing"

func TestTimeInASecondColumn(t *testing.T) {
	guess, texts := []string{"The time of day is from the column"}, []string{"stored as texts"}
	runExamples(t, []example{
		// github.com/corruptbear/my_sdge/issues/1
		{"start time", "Date,Start Time,x\n5/20/2025,12:00 AM,1\n5/20/2025,1:00 PM,1", device, "d/x 00:00=1 13:00=1", guess},
		{"hours", "Date,Hour,x\n2025-05-20,1,5\n2025-05-20,13,5", device, "d/x 01:00=5 13:00=5", guess},
		{"von and bis", "Datum;bis;von;x\n20.05.2025;00:00;23:45;1,5", device, "d/bis 23:45='00:00; d/x 23:45=1.5", guess},
		{"two dates", "Start Date,Start Time,End Date,x\n2025-05-20,10:00,,1", device, "d/x 10:00=1", guess},
		{"no date column", "von;bis;x\n20.05.2025 10:00;;1", device, "d/x 10:00=1", []string{`from the column "von"`}},
		{"a caption", "von;01.05.2025;bis;31.05.2025\nZähler;7\nZeit;x\n20.05.2025 10:00;1", device, "d/x 10:00=1", nil},
		{"any title", "Date,Length,Klo,x\n2025-05-20,0:15,10:00,1\n2025-05-20,0:15,10:15,1", device,
			"d/Length 10:00='0:15 10:15='0:15; d/x 10:00=1 10:15=1", guess},
		{"from a spreadsheet", "Date,von,x\n2025-05-20 00:00:00,1899-12-30 10:00:00,1\n2025-05-20 00:00:00,1899-12-30 11:00:00,1",
			device, "d/x 10:00=1 11:00=1", guess},
		{"ranges", "Date,Slot,x\n2025-05-20,10:00-10:15,1\n2025-05-20,10:15-10:30,1", device, "d/x 10:00=1 10:15=1", guess},
		{"a range as the time", "Datum;Uhrzeit;x\n20.05.2025;10:00 - 10:15;1", device, "d/x 10:00=1", nil},
		{"a file of days", "Date,sunrise\n2025-05-20,05:10\n2025-05-21,05:09", device, "d/sunrise 00:00='05:10 00:00='05:09", texts},
		{"a date with its time", "Date,start\n2025-05-20 10:00,05:10", device, "d/start 10:00='05:10", texts},
		{"seconds since 1970", "ts,start\n1747735200,05:10", device, "d/start 10:00='05:10", texts},
		{"a day number with its time", "Date,start\n45000.5,05:10", device, "d/start 12:00='05:10", texts},
		{"settled", "Date,start\n2025-05-20,05:10", Options{Device: "d", TimeColumn: "Date"}, "d/start 00:00='05:10", texts},
		{"settled as the end", "Datum;von;bis;x\n20.05.2025;;10:15;1", Options{Device: "d", TimeColumn: "bis"}, "d/x 10:15=1", nil},
		{"none", "Date,x\n2025-05-20,1\n2025-05-20,0\n2025-05-20,1", device, "d/x 00:00=1 00:00=0 00:00=1",
			[]string{"--time-column", "kept once, as the last"}},
	})
}
