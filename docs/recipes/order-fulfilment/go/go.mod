module example.com/fulfil

go 1.25.0
