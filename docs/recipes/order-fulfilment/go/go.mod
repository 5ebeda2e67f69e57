module example.com/fulfil

go 1.27
