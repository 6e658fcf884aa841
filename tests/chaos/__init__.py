"""`make chaos`: orders and faults at random on the real stack, judged by an auditor that imports no product code."""
