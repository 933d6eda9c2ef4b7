# Prints the end of a test run: what was skipped and why, the slowest classes, and the line 'N passed, N failed, N skipped'.
# Reads allowed-skips.txt and then the .trx files. Exits with 1 unless tests ran, all passed, and every skip is allowed.
# Variables: seconds (the duration of the run), failed_areas (those for which `dotnet test` failed).

function attribute(name) {
  return match($0, " " name "=\"[^\"]*\"") ? substr($0, RSTART + length(name) + 3, RLENGTH - length(name) - 4) : ""
}

NR == FNR { allowed[$0] = 1; next }

/<UnitTestResult / {
  test = attribute("testName")
  sub(/\(.*/, "", test)
  outcome = attribute("outcome")
  if (outcome == "Passed") passed++
  else if (outcome != "NotExecuted") failed++
  else {
    skipped++
    if (!(test in allowed)) unlisted[test] = 1
  }

  class = test
  sub(/^TiKvActors\./, "", class)
  sub(/\.[^.]*$/, "", class)
  split(attribute("duration"), time, ":")
  durations[class] += time[1] * 3600 + time[2] * 60 + time[3]
}

outcome == "NotExecuted" && /<Message>/ {
  gsub(/^ *<Message>|<\/Message>.*/, "")
  reasons[$0]++
  outcome = ""
}

END {
  print "\nSlowest classes (seconds):"
  for (rank = 1; rank <= 10; rank++) {
    slowest = ""
    for (class in durations)
      if (slowest == "" || durations[class] > durations[slowest]) slowest = class
    if (slowest == "") break
    printf "%6.0f  %s\n", durations[slowest], slowest
    delete durations[slowest]
  }

  print ""
  for (reason in reasons) printf "%d skipped: %s\n", reasons[reason], reason
  for (test in unlisted) {
    print "skipped, but not listed in tests/allowed-skips.txt: " test
    status = 1
  }
  if (failed_areas != "") print "failed areas: " failed_areas
  if (passed + failed + skipped == 0) print "no test ran; a test of the full tier needs --full"
  printf "took %d min %d s after the build\n", seconds / 60, seconds % 60
  printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped
  exit status || failed || failed_areas != "" || !passed
}
