    for _ in 0..15 {
        driver.send_to(socket, &[0; 1000], receiver.local_addr().unwrap()).unwrap();
    }
    driver.close(socket);
    std::thread::sleep(Duration::from_millis(200));

    let until = driver.now() + Duration::from_secs(10);
    driver.poll(Some(until), &mut Vec::new()).unwrap();
    assert!(!driver.has_unsent_data() && driver.now() < until);
}
